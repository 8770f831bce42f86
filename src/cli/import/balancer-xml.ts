import type { XmlElement } from '../../protocol/dcr/index.ts';
import type { Setting } from './setting.ts';

/** The grouping elements of the XML format, which are not part of a key's name in the properties format. */
const sections: ReadonlySet<string> = new Set([
  'common',
  'sip',
  'algorithm',
  'http',
  'ssl',
  'smpp',
  'heartbeat',
  'heartbeatConfig',
  'noderegistermodule',
]);

/** Returns the settings in `lb-configuration.xml`, which are its leaf elements and all attributes. */
export function readBalancerXml(
  root: XmlElement,
  lineOf: (offset: number) => number,
): readonly Setting[] {
  const settings: Setting[] = [];
  const add = (
    path: readonly string[],
    value: string,
    line: number,
    overriddenBy?: number,
  ): void => {
    const text = value.trim();
    const name = nameOf(path);
    if (name === '') return;
    const setting = { key: path.join('.'), name, value: text, line };
    settings.push(overriddenBy === undefined ? setting : { ...setting, overriddenBy });
  };
  const visit = (element: XmlElement, path: readonly string[]): void => {
    for (const { name, value, offset } of element.attributes)
      add([...path, name], value, lineOf(offset));
    const firstByName = new Map(element.children.toReversed().map((child) => [child.name, child]));
    for (const child of element.children) {
      const line = lineOf(child.offset);
      const [key, value] = ['key', 'value'].map(
        (name) => child.children.find((each) => each.name === name)?.text,
      );
      if (child.name === 'property' && key !== undefined) add([key.trim()], value ?? '', line);
      else if (child.children.length > 0) visit(child, [...path, child.name]);
      else {
        const first = firstByName.get(child.name)!;
        const overriddenBy = first === child ? undefined : lineOf(first.offset);
        add([...path, child.name], child.text, line, overriddenBy);
        visit(child, [...path, child.name]);
      }
    }
  };
  visit(root, []);
  return settings;
}

/** Converts an XML path to the name in the properties format, such as `sip.external.udpPort` to `externalUdpPort`. */
function nameOf(path: readonly string[]): string {
  const names = path.filter((name) => !sections.has(name));
  const [leg, key] = names;
  if (names.length !== 2 || key === undefined || (leg !== 'external' && leg !== 'internal'))
    return names.join('.');
  return `${leg}${key[0]!.toUpperCase()}${key.slice(1)}`;
}
