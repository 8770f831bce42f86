import '../../../support/without-koffi.ts';
import './requests.test.ts';
