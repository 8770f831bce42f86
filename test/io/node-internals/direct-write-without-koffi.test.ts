import '../../support/without-koffi.ts';
import './direct-write.test.ts';
