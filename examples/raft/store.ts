// The `Store` in which the CA, the tokens and the secrets keep their records.

import { type OpenCa, openCa, type Store } from 'leastwise/identity/node'
import { apply, type Command, rowsOf, type State } from './state.ts'

/** A larger entry could exceed what the log stores, and would then stop each member. The SDK splits such a record. */
const MAX_RECORD_BYTES = 1 << 20

interface StateMachine {
  latestState: () => Promise<State>
  run: (command: Command) => Promise<boolean>
}

export function storeOf({ latestState, run }: StateMachine): Store {
  return {
    async read(name, from) {
      const rows = rowsOf(await latestState(), name).filter((row) => row.index >= from)
      return rows.map(({ index, record }) => ({ index, record: Buffer.from(record, 'base64') }))
    },
    async append(name, index, record) {
      if (record.length > MAX_RECORD_BYTES) throw new RangeError('the record is too large')
      return await run({ type: 'append', name, index, record: Buffer.from(record).toString('base64') })
    },
    async trim(name, before) {
      await run({ type: 'trim', name, before })
    },
  }
}

/** Returns a `Store` that changes only this object, and needs no other member. */
export function localStore(state: State): Store {
  return storeOf({ latestState: async () => state, run: async (command) => apply(state, command) })
}

/** Opens the CA in a store for one job. */
export async function withCa<Result>(
  store: Store,
  state: State,
  use: (ca: OpenCa) => Promise<Result>,
): Promise<Result> {
  const ca = await openCa({ store, unlockKey: state.stateKey, lifetimeMs: state.lifetimeMs })
  try {
    return await use(ca)
  } finally {
    await ca.close()
  }
}
