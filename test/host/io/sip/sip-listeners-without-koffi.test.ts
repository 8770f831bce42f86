import '../../../support/without-koffi.ts';
import './sip-listeners.test.ts';
