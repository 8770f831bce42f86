import assert from 'node:assert/strict';
import { it } from 'node:test';
import { noticeText } from '../../../src/observability/status/notice.ts';
import type { ShownCertificate } from '../../../src/host/io/certificate-files.ts';
import { CertificateWatch } from '../../../src/host/peer/certificate-watch.ts';

const dayMs = 86_400_000;

it('tells once a day which certificates end, until they are renewed', () => {
  let day = 0;
  const told: string[] = [];
  const lasting = (file: string, days: number): ShownCertificate => {
    const [validFromDate, validToDate] = [new Date(0), new Date(days * dayMs)];
    return { file, certificate: { validFromDate, validToDate } };
  };
  const link = { certificates: [lasting('long', 90), lasting('short', 6)] };
  const none = { certificates: [] };
  const log = {
    warn: ({ file }: ShownCertificate, text: string) => told.push(`${day} ${file} ${text}`),
  };
  const watch = new CertificateWatch(
    { link, sip: none, http: none },
    log as never,
    () => day * dayMs,
  );
  const until = (end: number): string[] => {
    for (; day <= end; day += 0.25) watch.look();
    return told.splice(0);
  };
  const soon = 'the certificate in use expires soon; renew it';
  const over = 'the certificate in use has expired; renew it';
  assert.deepEqual(until(6), [`4.75 short ${soon}`, `5.75 short ${soon}`]);
  assert.deepEqual(until(7), [`6.75 short ${over}`]);
  link.certificates.pop();
  assert.deepEqual(until(77), [`76.25 long ${soon}`]);
  assert.deepEqual(
    watch.notices().map(({ text }) => text),
    ['the certificate in long expires on 1970-04-01T00:00:00.000Z; renew it'],
  );
  link.certificates = [{ ...lasting('long', 180), fault: 'cannot read long: ENOENT' }];
  assert.deepEqual(until(160), []);
  assert.deepEqual(
    watch.notices().map(({ text }) => text),
    [
      'new TLS files of link cannot be used, and the old ones stay in force: cannot read long: ENOENT',
    ],
  );
  assert.deepEqual(watch.status(), [
    {
      use: 'link',
      file: 'long',
      begins: new Date(0).toISOString(),
      ends: new Date(180 * dayMs).toISOString(),
    },
  ]);
});

it('is critical from the moment at which a certificate or an intermediate CA expires', () => {
  const until = (days: number) => ({
    validFromDate: new Date(0),
    validToDate: new Date(days * dayMs),
  });
  const uses = {
    link: {
      certificates: [{ file: 'link.pem', certificate: until(900), intermediates: [until(90)] }],
    },
    sip: { certificates: [{ file: 'sip.pem', certificate: until(90) }] },
    http: { certificates: [] },
  };
  const noticesAt = (ms: number) =>
    new CertificateWatch(uses, { warn: () => undefined }, () => 90 * dayMs + ms).notices();
  assert.deepEqual(
    noticesAt(-1).map(({ severity }) => severity),
    ['warning', 'warning'],
  );
  assert.deepEqual(
    noticesAt(0).map(({ severity }) => severity),
    ['critical', 'critical'],
  );
  assert.deepEqual(
    noticesAt(15_000).map((it) => noticeText('p1', it)),
    [
      'p1 cannot accept new links: an intermediate CA in link.pem expired 15 s ago',
      'p1 cannot accept new TLS connections for SIP: the certificate in sip.pem expired 15 s ago',
    ],
  );
});
