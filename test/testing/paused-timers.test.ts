import assert from 'node:assert/strict';
import { it } from 'node:test';
import { keyedSite } from './keyed-site.ts';

it('a resumed peer can cancel a timer that has come due during its pause', async () => {
  const { cluster, time } = await keyedSite(() => ({ http: () => ({ status: 204 }) }));
  const { clock } = cluster.peer('p1').core.world;
  const fired: string[] = [];
  const cancel = clock.after(200, () => fired.push('cancelled'));
  clock.after(100, cancel);
  clock.after(300, () => fired.push('kept'));
  cluster.peer('p1').run(() => {
    const ofModule = setTimeout(() => fired.push('cleared'), 200);
    setTimeout(() => clearTimeout(ofModule), 100);
  });
  cluster.standStill('p1', 1_000, 3_000);
  await time.run(2_000);
  assert.deepEqual(fired, ['kept']);
});
