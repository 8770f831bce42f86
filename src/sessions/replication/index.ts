export { keepField } from './keep-field.ts';
export { replicationRequest } from './messages.ts';
export { ReplicatedStore, type SessionRoom } from './replicated-store.ts';
export { StoredValues } from './stored-values.ts';
export type { HeldSession } from './store.ts';
export type { DrainStage } from './session-handover.ts';
