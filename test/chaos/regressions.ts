import { rowNamed } from '../scenarios/options.ts';
import type { FaultKind } from './faults.ts';
import type { History } from './history.ts';

/** A history that each commit plays, usually because it once revealed a defect. The seed still selects the workload, but the faults are fixed. */
interface Regression extends Pick<History, 'seed' | 'hostCount' | 'shutdown' | 'lull'> {
  readonly name: string;
  readonly row: string;
  readonly faults: readonly [
    FaultKind,
    atMs: number,
    forMs: number,
    target: number,
    other: number,
    aheadMs?: number,
  ][];
}

const table: readonly Regression[] = [
  {
    // The few histories that each commit draws may lack these kinds of fault.
    name: 'the rules change during a drain and a one-way cut',
    seed: 1,
    row: 'key=rule,sprayer=per-packet',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['one-way-cut', 5000, 9000, 0, 1],
      ['drain', 7000, 8000, 2, 0],
      ['rules', 9000, 2000, 1, 2],
    ],
  },
  {
    name: 'keepers restart while one is paused',
    seed: 177,
    row: 'instances=remote,pool=only-named,key=rule,caller=trunk,attempt=lost',
    hostCount: 5,
    shutdown: 'handover',
    faults: [
      ['pause', 5156, 9269, 3, 1],
      ['kill', 7054, 3809, 2, 0],
      ['sigterm', 7524, 1862, 1, 4],
      ['pause', 11536, 7709, 0, 3],
      ['restart', 14331, 1913, 4, 2],
      ['power-cut', 17638, 2362, 2, 4],
    ],
  },
  {
    name: 'a server crashes while the peers are apart',
    seed: 293,
    row: 'instances=remote,key=rule,attempt=lost,logs=on',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['join', 5956, 1427, 0, 1],
      ['pause', 6502, 11317, 1, 2],
      ['bad-frames', 9450, 10469, 0, 2],
      ['cut', 10177, 8374, 1, 2],
      ['kill', 10259, 9586, 0, 2],
      ['server-crash', 10642, 9358, 2, 1],
    ],
  },
  {
    name: 'worker processes stop slowly',
    seed: 799,
    row: 'workers=2,transport=tls,sprayer=per-packet,caller=trunk,attempt=rejected',
    hostCount: 4,
    shutdown: 'drain',
    faults: [
      ['cut', 5487, 6848, 1, 0],
      ['partition', 8192, 1684, 2, 1],
      ['sigterm', 12133, 6880, 2, 0],
      ['sigterm', 15921, 1919, 1, 0],
      ['pause', 16045, 3955, 0, 1],
    ],
  },
  {
    name: 'a server crashes while only one peer runs',
    seed: 1005,
    row: 'instances=remote,workers=2,sprayer=per-packet,pool=named,caller=trunk,attempt=lost,logs=on',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['partition', 7212, 8015, 2, 0],
      ['kill', 7499, 7808, 1, 0],
      ['server-crash', 7952, 10807, 2, 1],
      ['reload', 7979, 707, 1, 0],
      ['kill', 8622, 7315, 0, 2],
      ['restart', 19422, 578, 1, 0],
    ],
  },
  {
    name: 'a handover meets lost packets',
    seed: 1953,
    row: 'workers=2,transport=ws,sprayer=per-packet,pool=named,key=rule',
    hostCount: 4,
    shutdown: 'handover',
    faults: [
      ['sigterm', 7516, 6773, 3, 2],
      ['packet-loss', 13362, 6638, 2, 1],
      ['kill', 18150, 1562, 2, 3],
    ],
  },
  {
    name: 'a release overtakes the offer at a slow engine',
    seed: 50062,
    row: 'sprayer=per-packet,key=rule,caller=account,attempt=lost,media=anchored',
    hostCount: 10,
    shutdown: 'drain',
    faults: [
      ['reload', 5399, 11188, 5, 8],
      ['packet-loss', 8497, 10391, 2, 9],
      ['engine-slow', 16647, 3353, 5, 1],
    ],
  },
  {
    name: 'a BYE is sent to a host that has lost power',
    seed: 50102,
    row: 'workers=2,transport=tcp,sprayer=per-packet,pool=named,key=rule,caller=account,attempt=lost,web=rules',
    hostCount: 3,
    shutdown: 'drain',
    faults: [
      ['bad-frames', 6776, 2171, 0, 1],
      ['kill', 7601, 8838, 2, 1],
      ['power-cut', 19875, 125, 1, 0],
    ],
  },
  {
    name: 'all keepers end in turn while their frames are lost',
    seed: 50,
    row: 'instances=remote,workers=2,sprayer=per-packet,pool=named,key=rule,caller=trunk,media=anchored',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['bad-frames', 3055, 11741, 0, 2],
      ['power-cut', 4502, 9700, 1, 2],
      ['kill', 6493, 691, 2, 1],
      ['kill', 8090, 3828, 0, 1],
    ],
  },
  {
    name: 'a host returns with the dead call of a conference',
    seed: 50073,
    row: 'transport=tcp,pool=named,key=rule,caller=trunk,attempt=lost,media=anchored,web=rules',
    hostCount: 4,
    shutdown: 'handover',
    faults: [
      ['power-cut', 10411, 6904, 3, 1],
      ['sigterm', 13467, 3437, 0, 3],
    ],
  },
  {
    name: 'a clock is set back while a room is open',
    seed: 159,
    row: 'workers=2,transport=tcp,pool=only-named,key=rule,attempt=lost,web=rules',
    hostCount: 4,
    shutdown: 'drain',
    faults: [
      ['power-cut', 8772, 5086, 1, 0],
      ['clock-step', 9573, 9402, 2, 3, 3_600_000],
    ],
  },
  {
    name: 'a partition begins during the directory query of a caller',
    seed: 248,
    row: 'transport=tcp,pool=only-named,key=rule,caller=account',
    hostCount: 10,
    shutdown: 'handover',
    lull: { atMs: 10_000, forMs: 239_819 },
    faults: [
      ['sigterm', 5854, 9078, 6, 2],
      ['unplug', 7341, 252028, 5, 4],
      ['one-way-cut', 251180, 8639, 8, 4],
      ['join', 254930, 1113, 5, 3],
      ['power-cut', 255703, 3519, 8, 0],
      ['partition', 256647, 2450, 1, 0],
    ],
  },
  {
    name: 'a server crashes while its peer is paused',
    seed: 50081,
    row: 'workers=2,transport=tcp,sprayer=per-packet,key=rule,caller=trunk,attempt=lost,logs=on,media=anchored',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['power-cut', 3755, 236, 0, 1],
      ['reload', 7947, 7319, 1, 2],
      ['bad-frames', 9266, 4669, 0, 1],
      ['pause', 12181, 2652, 1, 0],
      ['server-crash', 14664, 1197, 1, 2],
    ],
  },
  {
    name: 'a host loses power while a call to a registered user rings',
    seed: 71174,
    row: 'transport=tcp,sprayer=per-packet,pool=only-named,key=rule,attempt=lost,logs=on,web=rules',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['server-crash', 5391, 10468, 1, 0],
      ['power-cut', 9148, 10394, 0, 2],
    ],
  },
  {
    name: 'a phone registers again through a peer whose clock is behind',
    seed: 76105,
    row: 'pool=named,key=rule,caller=trunk,media=anchored',
    hostCount: 3,
    shutdown: 'drain',
    faults: [
      ['clock-step', 2505, 8768, 2, 1, -300000],
      ['server-crash', 4622, 10168, 1, 0],
    ],
  },
  {
    name: 'a firewall hides a server that has not been tested',
    seed: 73181,
    row: 'sprayer=per-packet,pool=only-named,key=rule,caller=account,attempt=lost,logs=on',
    hostCount: 3,
    shutdown: 'handover',
    lull: { atMs: 10000, forMs: 54372 },
    faults: [
      ['partition', 5736, 10334, 0, 1],
      ['firewall', 9600, 62023, 0, 1],
    ],
  },
  {
    name: 'the copies of an INVITE take both sides of a long partition',
    seed: 74310,
    row: 'sprayer=per-packet,pool=named,key=rule,attempt=lost',
    hostCount: 3,
    shutdown: 'drain',
    lull: { atMs: 10000, forMs: 57323 },
    faults: [
      ['packet-loss', 3740, 2708, 1, 0],
      ['partition', 3855, 2661, 2, 0],
      ['server-crash', 5073, 6705, 2, 1],
      ['firewall', 7244, 64236, 1, 2],
      ['join', 8466, 544, 1, 0],
      ['pause', 67495, 2550, 0, 1],
    ],
  },
  {
    name: 'a shard changes its owner while a crashed server returns',
    seed: 74347,
    row: 'instances=remote,transport=ws,sprayer=per-packet,pool=only-named,key=rule,web=rules',
    hostCount: 4,
    shutdown: 'drain',
    faults: [
      ['power-cut', 5185, 1833, 3, 1],
      ['server-crash', 6295, 7169, 3, 1],
      ['sigterm', 11122, 8878, 1, 2],
    ],
  },
  {
    name: 'a paused peer has the 487 of a call that has failed over',
    seed: 73582,
    row: 'workers=2,sprayer=per-packet,pool=named,caller=account,attempt=stalled,logs=on,web=rules',
    hostCount: 3,
    shutdown: 'drain',
    faults: [['pause', 6271, 5604, 2, 0]],
  },
  {
    name: 'a paused peer has an INVITE for a phone that its server has given up',
    seed: 80826,
    row: 'instances=remote,workers=2,transport=ws,key=rule,web=rules',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['pause', 3292, 6311, 2, 1],
      ['server-crash', 12658, 830, 1, 0],
    ],
  },
  {
    name: 'the instance of an INVITE dies while its conference begins elsewhere',
    seed: 81147,
    row: 'pool=named,key=rule,caller=account,attempt=lost,web=rules',
    hostCount: 3,
    shutdown: 'handover',
    faults: [
      ['server-crash', 4638, 8530, 2, 0],
      ['power-cut', 9239, 10761, 1, 2],
    ],
  },
  {
    name: 'the audio of a call moves before its caller has the answer',
    seed: 103,
    row: 'instances=remote,key=rule,caller=account,outbound=routed,logs=on,media=anchored,lostCalls=hang-up,web=rules',
    hostCount: 5,
    shutdown: 'drain',
    faults: [
      ['engine-pause', 3241, 3633, 1, 4],
      ['kill', 5708, 5307, 1, 2],
    ],
  },
  {
    name: 'a peer exits behind a firewall, and its server keeps the calls',
    seed: 205,
    row: 'key=rule,lostCalls=recover',
    hostCount: 3,
    shutdown: 'drain',
    faults: [
      ['firewall', 4049, 15951, 1, 2],
      ['kill', 12678, 4107, 1, 0],
    ],
  },
  {
    name: 'the recovering peer is cut off while its INVITE is lost',
    seed: 225,
    row: 'instances=remote,workers=2,transport=tls,sprayer=per-packet,pool=named,key=rule,caller=trunk,attempt=lost,logs=on,media=anchored,lostCalls=recover',
    hostCount: 3,
    shutdown: 'drain',
    faults: [
      ['kill', 3023, 1025, 0, 2],
      ['server-crash', 14683, 760, 0, 1],
      ['partition', 15318, 4682, 0, 1],
    ],
  },
  {
    name: 'a peer returns from a partition in which another one has recovered its calls',
    seed: 225,
    row: 'instances=remote,workers=2,transport=tls,sprayer=per-packet,pool=named,key=rule,caller=trunk,attempt=lost,logs=on,media=anchored,lostCalls=recover',
    hostCount: 3,
    shutdown: 'drain',
    faults: [
      ['server-crash', 14075, 5628, 2, 1],
      ['server-crash', 14683, 760, 0, 1],
      ['partition', 15318, 4682, 0, 1],
    ],
  },
  {
    name: 'a browser reconnects to another worker while its call is recovered',
    seed: 224,
    row: 'workers=2,transport=ws,sprayer=per-packet,key=rule,attempt=lost,lostCalls=recover,web=rules',
    hostCount: 3,
    shutdown: 'drain',
    faults: [
      ['pause', 5647, 8577, 2, 0],
      ['kill', 6081, 8139, 2, 0],
      ['partition', 10996, 9004, 2, 0],
      ['server-crash', 14981, 1982, 2, 0],
    ],
  },
  {
    name: "a recovered call's INVITE skips the dead server that had the call first",
    seed: 1085,
    row: 'workers=2,pool=named,caller=trunk,attempt=lost,from=account,lostCalls=recover',
    hostCount: 4,
    shutdown: 'drain',
    faults: [
      ['server-crash', 10833, 9167, 3, 1],
      ['server-crash', 15415, 2211, 2, 0],
    ],
  },
  {
    name: 'an INVITE fails over from a paused registrar, and rings on',
    seed: 610011,
    row: 'instances=remote,transport=tcp,sprayer=per-packet,key=rule,attempt=lost,web=rules',
    hostCount: 4,
    shutdown: 'drain',
    faults: [
      ['server-pause', 7049, 9266, 1, 3],
      ['server-pause', 8866, 10480, 3, 0],
    ],
  },
];

/** Rare histories that have revealed a defect, by name. */
export const regressions: ReadonlyMap<string, History> = new Map(
  table.map(({ name, row, faults, ...site }) => [
    name,
    {
      ...site,
      row: rowNamed(row),
      hasOffice: site.seed % 2 === 0 && site.lull === undefined,
      busyMs: 20_000,
      faults: faults.map(([kind, atMs, forMs, target, other, aheadMs], index) => {
        return { index, kind, atMs, forMs, target, other, ...(aheadMs && { aheadMs }) };
      }),
    },
  ]),
);
