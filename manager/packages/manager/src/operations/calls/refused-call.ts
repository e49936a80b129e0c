import { type AnyOperation, errorCodeOf, type ManagerAnnouncement } from '@leastwise/contract'
import { isReportableName } from '../../secrets/reportable-name.ts'
import { type Caller, isOwnProgram } from './caller-check.ts'

/** The fields of an input that can name its target, the most exact first. */
const TARGET_FIELDS = ['secret', 'name', 'id', 'operator', 'service', 'prefix', 'nodeId', 'zone', 'role']

/** Returns the event for a call that has thrown; null if the error is of no interest to an auditor. */
export function describeRefusedCall(
  caller: Caller,
  { path, needs }: AnyOperation,
  input: object,
  error: unknown,
): ManagerAnnouncement | null {
  const code = errorCodeOf(error) ?? 'INTERNAL'
  if (isOwnProgram(caller) || (needs === 'read' && code === 'NOT_FOUND')) return null
  const target = TARGET_FIELDS.map((field): unknown => Reflect.get(input, field)).find((value) => value !== undefined)
  return { event: 'call-refused', by: caller.by, path, ...(isReportableName(target) ? { target } : {}), code }
}
