export { KeyringFile, type PersistedKeys } from './keyring-file.ts';
export { LoginFile } from './login-file.ts';
export { StateFolder } from './state-folder.ts';
