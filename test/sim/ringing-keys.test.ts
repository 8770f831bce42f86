import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RecoverySite } from '../sessions/recovery/recovery-site.ts';

describe('a routing key that is registered at one server', () => {
  for (const isAnswered of [false, true])
    it(`${isAnswered ? 'follows an answered' : 'ignores a ringing'} call at another one`, () => {
      const rig = new RecoverySite({ lostCalls: 'ignore', keys: { health: { probeUp: true } } });
      const serverOfCall = (phone: string): string => {
        const { callId } = rig.phone(phone).call('sip:room1@example.com');
        rig.run(5_000);
        return [...rig.servers].find(([, it]) =>
          it.received.some((leg) => leg.callId === callId),
        )![0];
      };
      for (const server of rig.servers.values())
        server.reply = (request) => ({
          headers: [`Contact: ${request.first('contact')};expires=3600`],
        });
      rig.phone('user').send('REGISTER', 'sip:room1@example.com', {}, () => undefined);
      rig.run(1_000);
      const [registrar, paused] = [...rig.servers].find(([, it]) =>
        rig.received.get(it)!.some(({ method }) => method === 'REGISTER'),
      )!;
      paused.standStill();
      rig.run(60_000);
      if (!isAnswered) rig.behaviour = () => ({});
      const substitute = serverOfCall('a');
      assert.notEqual(substitute, registrar);
      paused.goOn();
      rig.run(20_000);
      assert.equal(serverOfCall('b'), isAnswered ? substitute : registrar);
    });
});
