import {
  type AnyOperation,
  applyService,
  createSecret,
  createService,
  grantSecret,
  removeSecret,
  removeService,
  restartService,
  retireSecretVersion,
  revokeSecret,
  rollBackSecret,
  rollBackService,
  updateSecret,
  updateService,
} from '@leastwise/contract'

const pathsOf = (...operations: readonly AnyOperation[]): ReadonlySet<string> =>
  new Set(operations.map(({ path }) => path))

const OF_SECRET = pathsOf(
  createSecret,
  updateSecret,
  removeSecret,
  grantSecret,
  revokeSecret,
  rollBackSecret,
  retireSecretVersion,
)
const OF_SERVICE = pathsOf(applyService, createService, updateService, removeService, restartService, rollBackService)
/** These calls prepare their commit, so a later call could pass them. And `createSecret` must see a removal. */
const AWAITED = pathsOf(createSecret, removeSecret, applyService, createService, updateService)

/** Runs a call after the earlier changes of the same secret or service. */
export type InCallOrder = <Answer>(
  operation: AnyOperation,
  input: object,
  run: () => Promise<Answer>,
) => Promise<Answer>

function targetOf({ path }: AnyOperation, input: object): string | null {
  const { name, secret = name, from } = input as Partial<Record<'from' | 'name' | 'secret', string>>
  if (OF_SERVICE.has(path)) return `service ${name}`
  // A source may be slow, and may itself call the manager.
  return OF_SECRET.has(path) && from === undefined ? `secret ${secret?.toLowerCase()}` : null
}

export function createCallOrder(): InCallOrder {
  const lastCalls = new Map<string, Promise<unknown>>()
  return async (operation, input, run) => {
    const target = targetOf(operation, input)
    const earlier = target === null ? undefined : lastCalls.get(target)
    if (target === null || (earlier === undefined && !AWAITED.has(operation.path))) return await run()
    const answer = earlier?.then(run, run) ?? run()
    lastCalls.set(target, answer)
    try {
      return await answer
    } finally {
      if (lastCalls.get(target) === answer) lastCalls.delete(target)
    }
  }
}
