// A CA and its workers on one manual clock, without a network.
import {
  type Ca,
  type CaOptions,
  createManualClock,
  type Identity,
  memoryStore,
  openIdentity,
  type Store,
} from 'leastwise/identity/node'
import { onTestFinished, vi } from 'vitest'
import { closedAtEnd, memoryCa, newGrant } from './support.ts'

export const HOUR_MS = 3_600_000

/** Returns a new store with the records that a block has now. */
export async function copyOf(store: Store, name: 'ca' | 'identity'): Promise<Store> {
  const copy = memoryStore()
  const records = await store.read(name, 0)
  for (let index = 0; index < (records[0]?.index ?? 0); index += 1) await copy.append(name, index, new Uint8Array())
  for (const { index, record } of records) await copy.append(name, index, record)
  await copy.trim?.(name, records[0]?.index ?? 0)
  return copy
}

/** Collects the messages of the warnings of a restored CA. */
export function restoreWarnings(): () => string[] {
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  return () =>
    warning.mock.calls
      .filter(([, options]) => JSON.stringify(options ?? '').includes('LEASTWISE_CA_RESTORED'))
      .map(([message]) => String(message))
}

/** The function of a route at which TLS has shown no certificate. */
export const noPeer = (): never => {
  throw new Error('PEER_UNKNOWN')
}

export async function openWorld(options: Pick<CaOptions, 'graceMs'> = {}) {
  const [clock, store] = [createManualClock(), memoryStore()]
  const open = async (at: Store): Promise<Ca> => await memoryCa({ store: at, clock, lifetimeMs: HOUR_MS, ...options })
  const server = { ca: await open(store), isDown: false, losesAnswers: false, requests: [] as string[] }

  /** Opens a worker of the zone `pay`. With the store of an earlier worker, it is that machine again. */
  const worker = async (
    at = memoryStore(),
    grant: ReturnType<typeof newGrant> & { lifetimeMs?: number } = newGrant(),
  ) => {
    let expiresAt = (): number => 0
    const failures: Error[] = []
    const me = closedAtEnd(
      await openIdentity({
        store: at,
        clock,
        trustBundle: server.ca.trustBundle,
        join: async (csr) => await server.ca.sign(csr, { ...grant, zone: 'pay' }),
        renew: async (csr) => {
          server.requests.push(csr)
          if (server.isDown) throw new Error('down')
          const isValid = expiresAt() >= clock.now()
          const answer = await server.ca.renew(csr, isValid ? () => grant : noPeer)
          if (server.losesAnswers) throw new Error('lost')
          return answer
        },
        onRenewalFailed: (error) => void failures.push(error),
      }),
    )
    expiresAt = () => me.expiresAt
    return { me, store: at, failures }
  }
  return {
    clock,
    server,
    worker,
    /** Returns a function that replaces the CA by one with its present state. */
    backup: async () => {
      const copy = await copyOf(store, 'ca')
      return async (): Promise<void> => void (server.ca = await open(copy))
    },
    /** Lets time pass while the server is down, until each of these machines has failed after its expiry. */
    outage: async (ms: number, ...machines: readonly Identity[]): Promise<void> => {
      server.isDown = true
      await clock.advance(ms)
      for (const me of machines) await me.renewNow().catch(() => undefined)
      server.isDown = false
    },
  }
}

/** Returns the code with which the CA has refused an expired node. */
export const refusalOf = async (attempt: Promise<unknown>): Promise<unknown> =>
  await attempt.then(
    () => 'no refusal',
    (error: unknown) => ((error as Error).cause as { readonly code?: string }).code,
  )
