import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { EmbeddedSipRequest } from '../../../src/sessions/module/interface.ts';
import { mistakesIn } from '../../../src/sessions/module/member-names.ts';
import { FarEnd, words } from './far-end.ts';

const handler = (): void => undefined;
const withHandlers = (...names: string[]) => Object.fromEntries(names.map((it) => [it, handler]));

describe('a misspelt member of an application', () => {
  it('gets a warning that names the right one', () => {
    const meant = { resume: 'resumed', ende: 'ended', Sip: 'sip', alarms: 'alarm', htpp: 'http' };
    for (const [name, right] of Object.entries(meant))
      assert.match(mistakesIn(withHandlers(name)).join(), RegExp(`"${name}".*to "${right}"$`));
    assert.match(mistakesIn({ probeInterval: 1 } as never).join(), /"probeIntervalMs"/);
  });

  it('is found in a base class, and the module still starts', async () => {
    class Base {
      resume(): void {
        assert.fail('the peer has called a misspelt handler');
      }
    }
    class Application extends Base {
      sip(request: EmbeddedSipRequest): void {
        request.respond({ status: 200 });
      }

      get broken(): never {
        throw new Error('a getter has run');
      }
    }
    const end = await FarEnd.with(() => new Application());
    assert.equal(end.bench.logs.length, 1);
    assert.match(end.bench.logs[0], /^warn: the application has "resume"/);
    assert.deepEqual(words(await end.send('MESSAGE')), ['200']);
  });

  it('is not confused with a helper or with data', () => {
    for (const application of [
      withHandlers('end', 'send', 'start', 'step', 'talk', 'skip', 'ship'),
      withHandlers('refresh', 'refreshed', 'resume', 'resumed', 'alarms', 'alarm'),
      { alarms: new Map(), resume: true },
    ])
      assert.deepEqual(mistakesIn(application), []);
  });
});
