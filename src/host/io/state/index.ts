export { KeyringFile, type PersistedKeys } from './keyring-file.ts';
export { StateFolder } from './state-folder.ts';
