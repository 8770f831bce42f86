import { exportFault, type ExportTypes } from '../../host/features/script/tools.ts';

/** What distinguishes the kinds of a user's code that `sailring check` loads. */
export interface ModuleKind {
  readonly name: string;
  /** An export whose absence shows without running any code. */
  readonly requiredExport?: string;
  /** Returns what is wrong with the exports, as the predicate of a sentence. */
  readonly exportFault: (types: ExportTypes) => string | undefined;
}

export const applicationModule: ModuleKind = {
  name: 'application module',
  requiredExport: 'createApplication',
  exportFault: ({ createApplication }) =>
    createApplication === 'function'
      ? undefined
      : 'exports a createApplication that is not a function',
};

export const routingScript: ModuleKind = { name: 'routing script', exportFault };
