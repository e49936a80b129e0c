import { type Clock, copyArgument } from '@leastwise/base'
import {
  type AuditMethods,
  applyService,
  type CaMethods,
  checkArgument,
  createAuditMethods,
  createCaMethods,
  createHealthMethods,
  createIdentityMethods,
  createJoinRuleMethods,
  createKeyMethods,
  createNodeMethods,
  createOidcMethods,
  createOperatorIdentityMethods,
  createRootMethods,
  createSecretMethods,
  createServiceMethods,
  createSettingsMethods,
  createTaskMethods,
  createTokenMethods,
  findSecretPrograms,
  type HealthMethods,
  type IdentityMethods,
  type JoinRuleMethods,
  type KeyMethods,
  type NodeMethods,
  type OidcMethods,
  type OperationCaller,
  type OperatorMethods,
  type Place,
  type PublicationSource,
  type RootMethods,
  type SecretMethods,
  type ServiceMethods,
  type SettingsMethods,
  type TaskMethods,
  type TokenMethods,
} from '@leastwise/contract'
import { buildTaskCreateMethod, withSecretReferences } from './create-task.ts'
import { createSecretRotateMethod } from './rotate-method.ts'

/**
 * The methods with which a program calls a manager. For a manager in this process, a read-only method returns
 * synchronously, with the state that the manager has read from the state log so far. For a client of a remote manager,
 * the same method returns a promise of the newest state.
 *
 * Methods and commands refuse a field that the operation does not have. A list method refuses an argument that
 * is no filter.
 */
export interface ManagerMethods<Where extends Place = 'here'> extends AuditMethods, HealthMethods<Where>, KeyMethods {
  readonly secrets: SecretMethods<Where>
  readonly tasks: TaskMethods<Where>
  readonly services: ServiceMethods<Where>
  readonly tokens: TokenMethods<Where>
  readonly joinRules: JoinRuleMethods<Where>
  readonly nodes: NodeMethods<Where>
  readonly operators: OperatorMethods<Where>
  readonly ca: CaMethods<Where>
  readonly identities: IdentityMethods<Where>
  readonly oidc: OidcMethods<Where>
  readonly root: RootMethods<Where>
  readonly settings: SettingsMethods<Where>
  /**
   * Verifies the manager's publication of signed metadata, and sends that of the publisher if it is newer. A publisher
   * with the option `manager` calls this method by itself. Each warning says why nodes may not get the publication.
   *
   * @throws TrustError `PUBLICATION_BEHIND` if the manager has a signed change that the publisher's directory lacks.
   */
  readonly syncPublication: (publisher: PublicationSource) => Promise<{ readonly warnings: readonly string[] }>
}

/** The methods of a manager in this process. */
export type ManagerCalls = ManagerMethods

/** The methods for secrets of a manager in this process. See {@link SecretMethods}. */
export type SecretCalls = SecretMethods

/**
 * Creates the methods with which a program calls a manager.
 *
 * @param waiting - The clock and the abort signal for methods that send several operations.
 */
export const createManagerMethods = <Where extends Place>(
  caller: OperationCaller<Where>,
  waiting: { readonly clock: Clock; readonly closed: AbortSignal },
): ManagerMethods<Where> =>
  methodsOf(
    {
      ...caller,
      // A generator reads its arguments only when the host asks for the first part.
      follow: (operation, args, options) => caller.follow(operation, args, copyArgument(options)),
    },
    waiting,
  )

/** The console reads this hidden member. Its `ports.ts` has the same symbol. */
const createConsoleLink = <Where extends Place>({ read }: OperationCaller<Where>): object => ({
  [Symbol.for('leastwise.secretPrograms')]: () => read(findSecretPrograms, {}),
})

const methodsOf = <Where extends Place>(
  caller: OperationCaller<Where>,
  waiting: Parameters<typeof createManagerMethods>[1],
): ManagerMethods<Where> => ({
  ...createAuditMethods(caller),
  ...createHealthMethods(caller),
  ...createKeyMethods(caller),
  ...createConsoleLink(caller),
  secrets: { ...createSecretMethods(caller), rotate: createSecretRotateMethod(caller, waiting) },
  tasks: { ...createTaskMethods(caller), create: buildTaskCreateMethod(caller, waiting) },
  services: {
    ...createServiceMethods(caller),
    apply: async (service) => await caller.call(applyService, {}, withSecretReferences('services.apply', service)),
  },
  tokens: createTokenMethods(caller),
  joinRules: createJoinRuleMethods(caller),
  nodes: createNodeMethods(caller),
  operators: createOperatorIdentityMethods(caller),
  ca: createCaMethods(caller),
  identities: createIdentityMethods(caller),
  oidc: createOidcMethods(caller),
  root: createRootMethods(caller),
  settings: createSettingsMethods(caller),
  syncPublication: async (publisher) => {
    checkArgument('syncPublication', 'publisher', publisher, 'an object')
    checkArgument('syncPublication', 'publisher.compare', publisher.compare, 'a function')
    const [{ createPublicationSync }, warnings] = [await import('./publication-sync.ts'), new Set<string>()]
    await createPublicationSync(publisher, caller, { warn: (warning) => void warnings.add(warning) }).upload()
    return { warnings: [...warnings] }
  },
})
