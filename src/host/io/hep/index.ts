export { HepMirror } from './hep-mirror.ts';
