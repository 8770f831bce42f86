import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { lockActions, pointsOf } from '../../examples/asterisk/resume/points.ts';
import { readResumePoint } from '../../src/sessions/recovery/resume-points.ts';

describe('examples/asterisk/', () => {
  it('has rules that pass their cases', () => {
    const args = ['src/main.ts', 'dcr', 'test', 'examples/asterisk/rules.xml'];
    const cwd = join(import.meta.dirname, '../..');
    assert.match(execFileSync(process.execPath, args, { cwd, encoding: 'utf8' }), /: ok /);
  });
});

describe('The service asterisk-resume', () => {
  const leg = (name: string, more = {}) => ({
    Channel: `PJSIP/${name}-0000001a`,
    ChannelStateDesc: 'Up',
    ...more,
  });
  const local = (half: number, more = {}) => ({ Channel: `Local/bob@agent-01;${half}`, ...more });
  const endpoints = new Map(
    ['alice', 'bob', 'recovered'].map((name) => [
      leg(name).Channel,
      { name, context: 'phones', isBrowser: false, mayTransfer: name !== 'bob' },
    ]),
  );
  const pointsIn = (snapshot: object) => [
    ...pointsOf({ channels: [], rooms: [], members: [], endpoints, ...snapshot }).values(),
  ];

  it('pairs two legs through Local channels, and passes on only a numeric caller ID', () => {
    const channels = [
      leg('alice', { BridgeID: 'b', Application: 'Queue', CallerIDNum: '+15550100' }),
      ...[local(1, { BridgeID: 'b' }), local(2, { BridgeID: 'a' })],
      leg('bob', { BridgeID: 'a', CallerIDNum: '1~)${X}' }),
    ];
    assert.deepEqual(pointsIn({ channels }), [
      'call/call-a/phone~alice~%2B15550100~a',
      'call/call-a/phone-no-transfer~bob~~a',
    ]);
  });

  it('marks the leg whose partner is on hold', () => {
    const channels = [
      leg('alice', { BridgeID: 'a', 'CHANNEL(onhold)': '0' }),
      leg('bob', { BridgeID: 'a', 'CHANNEL(onhold)': '1' }),
    ];
    assert.deepEqual(pointsIn({ channels }), [
      'call/call-a/phone~alice~~a~holds',
      'call/call-a/phone-no-transfer~bob~~a',
    ]);
  });

  it('admits a member to its room with its restrictions, but no caller at the PIN prompt', () => {
    const room = { Application: 'ConfBridge', Data: '642,,guest' };
    const channels = [leg('alice', room), leg('bob', room)];
    const members = [
      { ...channels[0], Conference: '642', Muted: 'Yes', Admin: 'No', MarkedUser: 'No' },
    ];
    const points = pointsIn({ channels, members, rooms: [{ Conference: '642', Locked: 'Yes' }] });
    assert.deepEqual(points, ['room/room-642/phone~alice~~642%2C%2Cguest~Yes~Yes~No~No', 'none']);
    assert.notEqual(readResumePoint(points[0]!), 'invalid');
  });

  it('leaves the point of a leg that waits for its partner', () => {
    assert.deepEqual(
      pointsIn({ channels: [leg('recovered', { Context: 'resume', Application: 'Wait' })] }),
      [],
    );
  });

  it('removes a stranger from a recovered locked room at once, and locks it when its members are back', () => {
    const actionsAfter = (seconds: string) => {
      const channels = [
        leg('recovered', { 'GROUP(locked)': '642', Seconds: seconds }),
        leg('carol'),
      ];
      const members = channels.map((it) => ({ ...it, Conference: '642' }));
      return lockActions({ channels, members, rooms: [{ Conference: '642', Locked: 'No' }] });
    };
    assert.deepEqual(actionsAfter('1'), [
      { Action: 'ConfbridgeKick', Conference: '642', Channel: leg('carol').Channel },
    ]);
    assert.deepEqual(
      actionsAfter('10').map((it) => it['Action']),
      ['ConfbridgeLock', 'ConfbridgeKick', 'Setvar'],
    );
  });
});
