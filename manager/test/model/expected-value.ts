import { expect } from 'vitest'
import { MARK, type Model, type SecretName } from './model.ts'
import type { System } from './system.ts'

/**
 * The value that a task or a node must have. After a restore, the reader may keep a lost value until the secret gets a
 * new version, but only if the manager shows a condition for that reader.
 */
export function valueAt(model: Model, { openManager }: System, name: SecretName, readerId: string): unknown {
  const secret = model.secrets.get(name)
  if (secret === undefined || openManager === null) return undefined
  const { valueVersion, conditions = [] } = openManager.secrets.inspect(name)
  const isHeldBack = conditions.some(({ taskId, nodeId }) => (taskId ?? nodeId) === readerId)
  return isHeldBack && valueVersion === secret.restoredVersion ? expect.stringContaining(MARK) : secret.current
}
