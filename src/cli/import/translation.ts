import { cliLimits } from '../limits.ts';
import type { Problem } from '../../host/config/index.ts';
import { ErrorList, parseRules, readXml, withLineFeeds } from '../../protocol/dcr/index.ts';
import { readBalancerXml } from './balancer-xml.ts';
import { isKnown, describeSetting } from './keys.ts';
import { originOf } from './lines.ts';
import { type PeerFile, peerFile } from './peer-file.ts';
import { readProperties } from './properties.ts';
import type { Remark } from './remark.ts';
import { type Setting, OldBalancer } from './setting.ts';

export type Translation =
  | { readonly ok: true; readonly file: PeerFile; readonly report: readonly Remark[] }
  | { readonly ok: false; readonly faults: readonly Remark[] };

/**
 * Converts a Restcomm configuration in XML or properties format.
 *
 * @param folder the path prefix for the files that the new configuration refers to
 */
export function translate(text: string, folder: string): Translation {
  const faults: Remark[] = [];
  const format = /^\s*</u.test(text) ? 'xml' : 'properties';
  const settings =
    format === 'xml' ? readXmlSettings(withLineFeeds(text), faults) : readProperties(text, faults);
  const excess = settings[cliLimits.importKeysMax];
  if (excess !== undefined) {
    const fault = `the file has more than ${cliLimits.importKeysMax} keys; name an lb.properties or lb-configuration.xml`;
    return { ok: false, faults: [{ line: excess.line, text: fault }] };
  }
  if (faults.length === 0 && !settings.some(isKnown))
    faults.push({
      line: 1,
      text: "this file contains no key of the Restcomm load balancer; pass its lb.properties or lb-configuration.xml, or Kamailio's dispatcher.list",
    });
  faults.push(...settings.filter(isNoPort).map(noPort));
  if (faults.length > 0) return { ok: false, faults };
  const old = new OldBalancer(settings, format);
  const file = peerFile(old, folder);
  const ruleFault = ruleError(old, file);
  if (ruleFault !== undefined) return { ok: false, faults: [ruleFault] };
  const activeYaml = file.lines.map((line) => line.text.replace(/#.*/u, '')).join('\n');
  const report = settings.map((setting) => ({
    line: setting.line,
    text: `${setting.key}: ${describeSetting(old, setting, activeYaml)}`,
  }));
  return { ok: true, file, report };
}

function isNoPort(setting: Setting): boolean {
  const { name, value, overriddenBy } = setting;
  const counts = name.endsWith('Port') && isKnown(setting) && overriddenBy === undefined;
  return counts && !/^\d*$/u.test(value);
}

function noPort({ key, value, line }: Setting): Remark {
  const text = `${key}: "${value.slice(0, 40)}" is not a port; write a number, and put comments on their own lines`;
  return { line, text };
}

/** Reports a header name or regular expression in the Restcomm file that is not valid in a rule. */
function ruleError(old: OldBalancer, { rules }: PeerFile): Remark | undefined {
  if (rules === undefined) return undefined;
  const parsed = parseRules(Buffer.from(rules.content), rules.name);
  const from = old.get('sipHeaderAffinityExclusionPattern', 'sipHeaderAffinityKey');
  if (parsed.ok || from === undefined) return undefined;
  return { line: from.line, text: `${from.key}: ${parsed.errors[0]!.text}` };
}

/** Maps errors in the generated YAML file back to the Restcomm settings that caused them. */
export function translateProblems(file: PeerFile, problems: readonly Problem[]): Remark[] {
  const remarks = new Map<Setting | number, Remark>();
  for (const { line, column, message, remedy } of problems) {
    const from = originOf(file.lines, line, column);
    const text = `${from === undefined ? '' : `${from.key}: `}${message}; ${remedy}`;
    if (!remarks.has(from ?? line)) remarks.set(from ?? line, { line: from?.line ?? 1, text });
  }
  return [...remarks.values()];
}

function readXmlSettings(text: string, faults: Remark[]): readonly Setting[] {
  const list = new ErrorList('', text);
  const root = readXml(text, list);
  faults.push(...list.errors());
  return root === undefined ? [] : readBalancerXml(root, (offset) => list.line(offset));
}
