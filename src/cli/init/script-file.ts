import { isAbsolute, normalize } from 'node:path';
import { valueIn } from './applied-settings.ts';

/**
 * Returns the path of the routing script within a host's folder, if init copies that file. A path that leaves the folder
 * names a file that the operator installs.
 */
export function scriptName(settings: string | undefined): string | undefined {
  const path = valueIn(settings, 'rules.script');
  if (typeof path !== 'string' || isAbsolute(path)) return undefined;
  const name = normalize(path);
  return name.startsWith('../') ? undefined : name;
}

export function scriptNotes(settings: string | undefined): string[] {
  const name = scriptName(settings);
  if (name === undefined) return [];
  return [
    `init copies ${name}, but nothing that it imports; put your imported files into each host's folder, and before install.sh, run "npm install --prefix /etc/sailring PACKAGE" and "npm pkg set --prefix /etc/sailring type=module" on each host for your npm packages`,
  ];
}
