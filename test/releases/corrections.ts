/**
 * The facts of the previous release that today's code corrects on purpose. Each pattern matches lines that
 * `surface.test.ts` would report. `CHANGELOG.md` must state each of them.
 */
export const corrections: readonly (readonly [breaks: RegExp, reason: string])[] = [
  [
    /^new type (?:ApplicationContext|Dialog|Call|Cluster): may be object; requires member (?:audio|report|count|remoteSdp|remoteAddress|signal|acknowledged|postponeMove|onBridge|get|set|join|hold|resume|press|say|heard|hear|hasHeard|webSocketServer)$/u,
    'The peer and the simulator create these objects. Optional members would make every user check for them.',
  ],
];
