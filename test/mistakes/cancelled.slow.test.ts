// Closes, aborts or disconnects at the `await`s of a call. An uncaught error fails the run. `STEPS=1000` tries them all.
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { errorCodeOf } from '@leastwise/base'
import { sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { generateUnlockKey, memoryStore, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { type Journal, openJournal } from 'leastwise/raftlog/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { afterAll, describe, expect, it, vi } from 'vitest'
import { newCsr, newGrant } from '../blocks/machine/support.ts'
import { openServer } from '../blocks/protocol/support.ts'
import { atAwait } from './support/at-await.ts'
import { SEED } from './support/entry.ts'
import { newPath } from './support/logs.ts'
import { listen } from './support/network.ts'

const STEPS = Number(process.env['STEPS'] ?? 5)

interface Case {
  readonly call: (signal: AbortSignal) => Promise<unknown>
  /** Replaces the abort of the signal. */
  readonly cancel?: () => unknown
  readonly check?: (hasResolved: boolean) => Promise<void>
}

async function sweep(prepare: () => Case | Promise<Case>, steps = STEPS): Promise<void> {
  const run = async (step: number): Promise<number> => {
    const own = new AbortController()
    const { call, check, cancel = () => own.abort() } = await prepare()
    const stop = atAwait(step, cancel)
    const [outcome] = await Promise.allSettled([call(own.signal)])
    const count = stop()
    if (outcome.status === 'rejected' && outcome.reason !== own.signal.reason)
      expect(errorCodeOf(outcome.reason), `await ${step}`).toMatch(/_CLOSED$|^ABORT_ERR$|^ECONNRESET$/)
    if (step === Infinity) expect(outcome.status).toBe('fulfilled')
    await cancel()
    await nextTurn()
    await check?.(outcome.status === 'fulfilled')
    return count
  }
  const count = await run(Infinity)
  const stride = Math.ceil(count / steps)
  for (let step = 1 + (SEED % stride); step <= count; step += stride) await run(step)
}

const ca = await openCa({ store: memoryStore() })
afterAll(ca.close)
const [unlockKey, nextKey, csr, grant] = [generateUnlockKey(), generateUnlockKey(), await newCsr(), newGrant()]

type Options = ({ readonly directory: string } | { readonly store: Store }) & { readonly unlockKey: string }

describe.each([
  ['a directory', () => ({ directory: newPath() })],
  ['a store', () => ({ store: memoryStore() })],
])('a block in %s that closes during a call has stored it only if it resolves', (_, newStorage) => {
  function sweepBlock<Block extends Pick<Journal<number, object>, 'close' | 'lock'>>(
    name: string,
    open: (options: Options) => Promise<Block>,
    change: (block: Block) => Promise<unknown>,
    look: (block: Block) => unknown,
  ): void {
    it.each(['change', 'lock'])(`${name}: %s`, async (kind) => {
      await sweep(async () => {
        const storage = newStorage()
        const block = await open({ ...storage, unlockKey })
        const before = await look(block)
        return {
          call: async () => await (kind === 'lock' ? block.lock({ unlockKey: nextKey }) : change(block)),
          cancel: block.close,
          check: async (hasResolved) => {
            const again = await open({ ...storage, unlockKey: hasResolved && kind === 'lock' ? nextKey : unlockKey })
            expect((await look(again)) !== before).toBe(hasResolved && kind === 'change')
            await again.close()
          },
        }
      })
    })
  }
  sweepBlock(
    'a CA',
    async (options) => await openCa(options),
    async ({ sign }) => await sign(csr, grant),
    async ({ nodes }) => (await nodes()).length,
  )
  sweepBlock(
    'an identity',
    async (options) => await openIdentity({ ...options, ca }),
    async ({ renewNow }) => await renewNow(),
    ({ certificate }) => certificate,
  )
  sweepBlock(
    'tokens',
    async (options) => await openJoinTokens({ ...options, trustBundle: ca.trustBundle }),
    async ({ create }) => await create({ role: 'worker' }),
    ({ list }) => list().length,
  )
  sweepBlock(
    'secrets',
    async (options) => await openSecrets({ ...options, ca }),
    async ({ put }) => await put('db', 'value'),
    async ({ list }) => (await list()).length,
  )
  sweepBlock(
    'a journal',
    async (options) => await openJournal({ ...options, initial: 0, evolve: (sum: number, _event: object) => sum + 1 }),
    async ({ append }) => await append({}),
    ({ state }) => state,
  )
})

it.each(['an abort', 'a disconnect'])('a join admits one node with its single-use token after %s', async (kind) => {
  const { ca: own, server, join, newToken } = await openServer()
  await sweep(async () => {
    const options = { store: memoryStore(), token: await newToken(), onRenewalFailed: vi.fn() }
    const { length } = await own.nodes()
    return {
      call: async (signal) => await (await join({ ...options, signal })).close(),
      ...(kind === 'a disconnect' && { cancel: () => server.closeAllConnections() }),
      check: async () => {
        await (await join(options)).close()
        expect(await own.nodes()).toHaveLength(length + 1)
      },
    }
  })
})

it('a worker that stops wipes its files, and keeps its grant', async () => {
  const { secrets, join } = await openServer()
  const identity = await join()
  await secrets.put('db', 'value')
  await secrets.grant({ taskId: 'api', nodeId: identity.nodeId, files: { db: 'db' } })
  await sweep(() => {
    let [directory, ended] = ['', Promise.resolve('')]
    return {
      call: async (signal) =>
        await new Promise((resolve) => {
          ended = receiveSecrets({
            identity,
            signal,
            run: async (task) => {
              resolve((directory = task.directory))
              if (!task.signal.aborted) await once(task.signal, 'abort')
            },
          }).finally(() => resolve(''))
        }),
      check: async () => {
        expect([await ended, existsSync(directory), (await secrets.grants()).length]).toEqual(['stopped', false, 1])
      },
    }
  })
})

describe('an abort at the end of a response, on a connection of a pool, does not end the process', () => {
  it('with the agent of an identity', async () => {
    const { url, join } = await openServer()
    const options = (await join()).clientOptions()
    const call = async (signal: AbortSignal): Promise<string> => {
      const sent = get(url, { ...options, signal }).on('error', () => undefined)
      return await text(((await once(sent, 'response')) as [IncomingMessage])[0])
    }
    await sweep(() => ({ call }), 1000)
  })

  it('with a request for Vault or a registry', async () => {
    const url = new URL(`http://127.0.0.1:${await listen(createServer((_, response) => response.end('value')))}`)
    const options = { maxBytes: 100, hasSecret: true, keepAlive: true }
    await sweep(() => ({ call: async (signal) => await sendHttpRequest(url, { ...options, signal }) }), 1000)
  })
})
