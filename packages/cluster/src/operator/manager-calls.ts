import type { Clock } from '@leastwise/identity'
import type { Caller, Place } from '../contract/caller.ts'
import { type CaMethods, caCalls } from '../contract/operations/ca.ts'
import { type HealthMethods, healthCalls } from '../contract/operations/health.ts'
import { type KeyMethods, keyCalls } from '../contract/operations/keys.ts'
import { type NodeMethods, nodeCalls } from '../contract/operations/nodes.ts'
import { type OperatorMethods, operatorCalls } from '../contract/operations/operators.ts'
import { type RootMethods, rootCalls } from '../contract/operations/root.ts'
import { type SecretMethods, secretCalls } from '../contract/operations/secrets.ts'
import { type SettingsMethods, settingsCalls } from '../contract/operations/settings.ts'
import { type TaskMethods, taskCalls } from '../contract/operations/tasks.ts'
import { type TokenMethods, tokenCalls } from '../contract/operations/tokens.ts'
import { createTask } from './create-task.ts'
import { rotateMethod } from './rotate-method.ts'

/**
 * The calls of a program to a manager. A call that only reads gives its result at once if the manager runs in this
 * process, and shows what this manager has read of the log. A client gets a promise, of the newest state.
 */
export interface ManagerMethods<Where extends Place = 'here'> extends HealthMethods<Where>, KeyMethods {
  readonly secrets: SecretMethods<Where>
  readonly tasks: TaskMethods<Where>
  readonly tokens: TokenMethods<Where>
  readonly nodes: NodeMethods<Where>
  readonly operators: OperatorMethods<Where>
  readonly ca: CaMethods<Where>
  readonly root: RootMethods<Where>
  readonly settings: SettingsMethods<Where>
}

/** The methods of a manager in this process. */
export type ManagerCalls = ManagerMethods

/** The methods for secrets of a manager in this process. See {@link SecretMethods}. */
export type SecretCalls = SecretMethods

/** @param waiting - The clock for calls of several steps, and the signal that ends them. */
export const managerCalls = <Where extends Place>(
  caller: Caller<Where>,
  waiting: { readonly clock: Clock; readonly closed: AbortSignal },
): ManagerMethods<Where> => ({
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
