import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { restLength } from '../../../src/protocol/ring/index.ts';
import { DetachedEntries } from '../../../src/sessions/catalog/session-data.ts';
import { writeAlarm } from '../../../src/sessions/module/alarms/stored-alarm.ts';
import { guestPrefix } from '../../../src/sessions/module/collisions/guest-session.ts';
import {
  contactsValue,
  cookieValue,
  writeValue,
} from '../../../src/sessions/module/session-values.ts';

const alarm = { atUnixMs: 1, id: 'id', failures: 0 };
const session = (): DetachedEntries => new DetachedEntries(digestOf('alice'));

describe('The limits of a session', () => {
  it("allow 4,096 timed values beside alarms, a dialog and the peer's own values", () => {
    const entries = session();
    for (let at = 0; at < 1_024; at++) writeAlarm(entries, `a${at}`, alarm);
    writeValue(entries, contactsValue, '[]', 9);
    for (let at = 0; at < 4_096; at++) writeValue(entries, `n${at}`, '1', 9);
    writeValue(entries, cookieValue, '"ended"', 9);
    entries.set('d:call', '{}');
    assert.throws(() => {
      writeValue(entries, 'more', '1');
    }, /^RangeError: cannot set the value "more": the session has the maximum of 4096 values/u);
    writeValue(entries, 'n0', '2');
    writeValue(entries, 'n1', undefined);
    writeValue(entries, 'more', '1', 9);
  });

  it('allow names of 254 characters, also to a guest', () => {
    const [entries, name] = [session(), 'n'.repeat(254)];
    writeValue(entries, name, '1', 9);
    entries.set(`${guestPrefix}${'r'.repeat(restLength)}v:${name}`, '1');
    assert.throws(() => {
      writeValue(entries, `${name}n`, '1');
    }, /the name of the value has 255 characters; shorten it to at most 254$/u);
    assert.throws(() => {
      writeAlarm(entries, `${name}n`, alarm);
    }, /the name of the alarm has 255 characters/u);
  });

  it('name the value that is too large, or whose expiry time does not fit', () => {
    const entries = session();
    assert.throws(() => {
      writeValue(entries, 'big', 'x'.repeat(16_385));
    }, /the value "big": it has 16385 characters as JSON/u);
    for (let at = 10; at < 74; at++) writeValue(entries, `${at}`, 'x'.repeat(16_380));
    assert.throws(() => {
      writeValue(entries, '10', 'x'.repeat(16_380), 9);
    }, /the value "10": the session would exceed 1048576 characters/u);
  });
});
