import { isRecord } from '../../base/is-record.ts';
import { YamlSource } from '../../host/config/index.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { plainJsonSchema } from '../../host/config/schema.ts';
import { ExpandedValues } from '../../host/config/value-forms.ts';

export type Ports = Readonly<Record<'gossip' | 'link' | 'admin' | 'sipInternal', number>>;

/** Returns the values of a configuration or `--settings` file, or undefined if it cannot be parsed. */
export function contentOf(settings: string): unknown {
  const source = new YamlSource(settings, '');
  const read = source.yamlProblems().length === 0 ? source.content() : undefined;
  return read?.ok
    ? new ExpandedValues(read.value, source, process.env, plainJsonSchema()).content
    : undefined;
}

/**
 * Returns the ports that other keys of a generated `peer.yaml` repeat, such as the seeds. An invalid value gives the
 * default here, and is reported when the whole configuration is validated.
 */
export function portsOf(settings = ''): Ports {
  const content = contentOf(settings);
  const port = (name: keyof Ports, path: readonly string[] = [name, 'listen']): number => {
    const value = [...path, 'port'].reduce<unknown>(
      (inner, key) => (isRecord(inner) ? inner[key] : undefined),
      content,
    );
    return typeof value === 'number' && value > 0 ? value : defaultPorts[name];
  };
  return {
    gossip: port('gossip'),
    link: port('link'),
    admin: port('admin'),
    sipInternal: port('sipInternal', ['sip', 'internal']),
  };
}
