/* The only entry for the commands and the simulator, which work with a routing script outside a real peer. */

export { exportFault, type ExportTypes } from './exports.ts';
