import { checkAwaited, tagOf, wrongArgument } from '@leastwise/base'
import { type ExactFields, type Setting, settingsOf } from './exact-fields.ts'
import { excessOf, type Permissions } from './permissions.ts'
import type { Statement } from './statement.ts'

/** The differences between a task and what its signers have allowed. Each entry becomes the subject of a denial. */
export interface Departures {
  /** The signed settings that the task lacks, or has with another value. */
  readonly different: readonly string[]
  /** The task's rights and settings that are neither signed nor permitted. */
  readonly excess: readonly string[]
  /** The entries of `excess` that also exceed the `limit` of the policy's rule. */
  readonly overLimit: readonly string[]
}

const isReloadSignal = ({ subject, value }: Setting): boolean => subject === 'secretSignal' && value === 'SIGHUP'

/** Releases before 0.3 could not sign a signal. Their signatures, and signatures of a digest alone, allow SIGHUP. */
const allowsReload = (statement: Statement | undefined): boolean =>
  (statement?.exact ?? statement?.handler ?? statement?.image) === undefined

/** A promise or a `Map` has no fields, so a task would seem to request nothing. */
function checkRequest(wants: unknown, fields: unknown): void {
  checkAwaited('task.wants', wants)
  checkAwaited('task.fields', fields)
  if (wants === undefined || wants === null || tagOf(wants) === 'Map')
    throw wrongArgument('admit: task.wants', 'a plain object, which is {} if the task requests nothing', wants)
}

/**
 * Compares a task with the statements of its signers. Each statement must allow the task.
 *
 * @param limit - The upper limit of the task's permissions, whatever the statements allow.
 */
export function compareTask(
  { wants, fields }: { readonly wants: Permissions; readonly fields?: ExactFields },
  statements: readonly Statement[],
  limit: Permissions | undefined,
): Departures {
  checkRequest(wants, fields)
  const settings = settingsOf(fields)
  const values = new Map(settings.map(({ subject, value }) => [subject, value]))
  const [different, excess] = [new Set<string>(), new Set<string>()]
  const checkWants = (wanted: Permissions = {}, may: Permissions | undefined): void => {
    if (may !== undefined) for (const subject of excessOf(wanted, may)) excess.add(subject)
  }
  for (const statement of statements.length === 0 ? [undefined] : statements) {
    const signed = new Map(settingsOf(statement?.exact).map(({ subject, value }) => [subject, value]))
    for (const [subject, value] of signed) if (values.get(subject) !== value) different.add(subject)
    checkWants(wants, statement?.may)
    for (const setting of settings.filter(({ subject }) => !signed.has(subject))) {
      if (setting.needsSignature !== true) checkWants(setting.wants, statement?.may)
      else if (!isReloadSignal(setting) || !allowsReload(statement)) excess.add(setting.subject)
    }
  }
  const overLimit =
    limit === undefined ? [] : [{ wants }, ...settings].flatMap((one) => excessOf(one.wants ?? {}, limit))
  return { different: [...different], excess: [...new Set([...excess, ...overLimit])], overLimit }
}
