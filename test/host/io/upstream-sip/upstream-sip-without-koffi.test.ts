import '../../../support/without-koffi.ts';
import './upstream-sip.test.ts';
