import type { Clock } from '@leastwise/identity'
import type { Caller, Place } from '../contract/caller.ts'
import { type CaCalls, caCalls } from '../contract/operations/ca.ts'
import { type HealthCalls, healthCalls } from '../contract/operations/health.ts'
import { type KeyCalls, keyCalls } from '../contract/operations/keys.ts'
import { type NodeCalls, nodeCalls } from '../contract/operations/nodes.ts'
import { type OperatorCalls, operatorCalls } from '../contract/operations/operators.ts'
import { type RootCalls, rootCalls } from '../contract/operations/root.ts'
import { type SecretCalls, secretCalls } from '../contract/operations/secrets.ts'
import { type SettingsCalls, settingsCalls } from '../contract/operations/settings.ts'
import { type TaskCalls, taskCalls } from '../contract/operations/tasks.ts'
import { type TokenCalls, tokenCalls } from '../contract/operations/tokens.ts'
import { createTask } from './create-task.ts'
import { rotateMethod } from './rotate-method.ts'

/**
 * The calls of a program to a manager. A call that only reads gives its result at once if the manager runs in this
 * process, and shows what this manager has read of the log. A client gets a promise, of the newest state.
 */
export interface ManagerCalls<Where extends Place = 'here'> extends HealthCalls<Where>, KeyCalls {
  readonly secrets: SecretCalls<Where>
  readonly tasks: TaskCalls<Where>
  readonly tokens: TokenCalls<Where>
  readonly nodes: NodeCalls<Where>
  readonly operators: OperatorCalls<Where>
  readonly ca: CaCalls<Where>
  readonly root: RootCalls<Where>
  readonly settings: SettingsCalls<Where>
}

/** @param waiting - The clock for calls of several steps, and the signal that ends them. */
export const managerCalls = <Where extends Place>(
  caller: Caller<Where>,
  waiting: { readonly clock: Clock; readonly closed: AbortSignal },
): ManagerCalls<Where> => ({
  ...healthCalls(caller),
  ...keyCalls(caller),
  secrets: { ...secretCalls(caller), rotate: rotateMethod(caller, waiting) },
  tasks: { ...taskCalls(caller), create: createTask(caller, waiting) },
  tokens: tokenCalls(caller),
  nodes: nodeCalls(caller),
  operators: operatorCalls(caller),
  ca: caCalls(caller),
  root: rootCalls(caller),
  settings: settingsCalls(caller),
})
