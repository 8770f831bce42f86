/** Matches the options with which Node opens its inspector. */
const inspectOption = /(?<=^|\s)--inspect(?:-brk|-wait)?(?:=\S*)?(?=\s|$)/gu;

type NodeOptions = Pick<NodeJS.Process, 'execArgv' | 'env'>;

/** Returns whether Node itself was told to open the inspector, as in `node --inspect` or NODE_OPTIONS. */
export function hasInspectOption({ execArgv, env }: NodeOptions): boolean {
  return [...execArgv, env['NODE_OPTIONS'] ?? ''].join(' ').search(inspectOption) >= 0;
}

/** Removes those options, with which all processes would compete for one port. */
export function withoutInspector({ execArgv, env }: NodeOptions): NodeOptions {
  return {
    execArgv: execArgv.filter((option) => option.search(inspectOption) < 0),
    env: { ...env, NODE_OPTIONS: env['NODE_OPTIONS']?.replaceAll(inspectOption, '') },
  };
}
