import '../../../support/without-koffi.ts';
import './udp-traffic.test.ts';
