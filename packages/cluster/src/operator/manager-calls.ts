import type { Clock } from '@leastwise/identity'
import type { OperationCaller, Place } from '../contract/caller.ts'
import { type CaMethods, createCaCalls } from '../contract/operations/ca.ts'
import { createHealthCalls, type HealthMethods } from '../contract/operations/health.ts'
import { createJoinRuleCalls, type JoinRuleMethods } from '../contract/operations/join-rules.ts'
import { createKeyCalls, type KeyMethods } from '../contract/operations/keys.ts'
import { createNodeCalls, type NodeMethods } from '../contract/operations/nodes.ts'
import { createOidcCalls, type OidcMethods } from '../contract/operations/oidc.ts'
import { createOperatorCalls, type OperatorMethods } from '../contract/operations/operators.ts'
import { createRootCalls, type RootMethods } from '../contract/operations/root.ts'
import { createSecretCalls, type SecretMethods } from '../contract/operations/secrets.ts'
import { applyService, createServiceCalls, type ServiceMethods } from '../contract/operations/services.ts'
import { createSettingsCalls, type SettingsMethods } from '../contract/operations/settings.ts'
import { createTaskCalls, type TaskMethods } from '../contract/operations/tasks.ts'
import { createTokenCalls, type TokenMethods } from '../contract/operations/tokens.ts'
import { buildTaskCreateMethod, withSecretReferences } from './create-task.ts'
import { createRotateMethod } from './rotate-method.ts'

/**
 * The methods with which a program calls a manager. For a manager in this process, a read-only method returns
 * synchronously, with the state that the manager has read from the state log so far. For a client of a remote manager,
 * the same method returns a promise of the newest state.
 */
export interface ManagerMethods<Where extends Place = 'here'> extends HealthMethods<Where>, KeyMethods {
  readonly secrets: SecretMethods<Where>
  readonly tasks: TaskMethods<Where>
  readonly services: ServiceMethods<Where>
  readonly tokens: TokenMethods<Where>
  readonly joinRules: JoinRuleMethods<Where>
  readonly nodes: NodeMethods<Where>
  readonly operators: OperatorMethods<Where>
  readonly ca: CaMethods<Where>
  readonly oidc: OidcMethods<Where>
  readonly root: RootMethods<Where>
  readonly settings: SettingsMethods<Where>
}

/** The methods of a manager in this process. */
export type ManagerCalls = ManagerMethods

/** The methods for secrets of a manager in this process. See {@link SecretMethods}. */
export type SecretCalls = SecretMethods

/** @param waiting - The clock and the abort signal for methods that send several operations. */
export const createManagerCalls = <Where extends Place>(
  caller: OperationCaller<Where>,
  waiting: { readonly clock: Clock; readonly closed: AbortSignal },
): ManagerMethods<Where> => ({
  ...createHealthCalls(caller),
  ...createKeyCalls(caller),
  secrets: { ...createSecretCalls(caller), rotate: createRotateMethod(caller, waiting) },
  tasks: { ...createTaskCalls(caller), create: buildTaskCreateMethod(caller, waiting) },
  services: {
    ...createServiceCalls(caller),
    apply: async (service) => await caller.call(applyService, {}, withSecretReferences('services.apply', service)),
  },
  tokens: createTokenCalls(caller),
  joinRules: createJoinRuleCalls(caller),
  nodes: createNodeCalls(caller),
  operators: createOperatorCalls(caller),
  ca: createCaCalls(caller),
  oidc: createOidcCalls(caller),
  root: createRootCalls(caller),
  settings: createSettingsCalls(caller),
})
