import type { Violation, ViolationKind } from '../evidence.ts';
import { describeOperation } from './records.ts';
import type { Operation } from './workload.ts';

export interface Finding extends Violation {
  readonly operation: Operation;
}

export function finding(
  kind: ViolationKind,
  operation: Operation,
  text: string,
  traced = operation.id,
): Finding {
  return { kind, operation, text: `${describeOperation(operation)} ${text}`, callId: traced };
}
