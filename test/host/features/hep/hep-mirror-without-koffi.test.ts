import '../../../support/without-koffi.ts';
import './hep-mirror.test.ts';
