import { TrustError } from 'leastwise/trust'
import { describe, expect, it } from 'vitest'
import { createNotifier } from '../../../../packages/base/src/async/notifier.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import {
  awaitValuesOfRunningProgram,
  checkFirstRead,
  checkValuesOfNewProgram,
} from '../../../packages/agent/src/processes/first-reads.ts'
import { createSecretServer } from '../../../packages/agent/src/processes/shared-secrets.ts'
import { createGrantedSecretStore } from '../../../packages/agent/src/secrets/granted/granted-values.ts'
import type { NodeValues } from '../../../packages/agent/src/secrets/granted/node-values.ts'
import { createSecretReporter } from '../../../packages/agent/src/secrets/receipts/secret-reports.ts'
import { EXPIRY_LABEL, NODE_READER_ID_PREFIX } from '../../../packages/contract/src/secrets/grantee.ts'

const { signal } = new AbortController()
const readerId = `${NODE_READER_ID_PREFIX}one`

/** The memory of a node. The value and the sealed file of each version are the version's number. */
function createMemory() {
  const [clock, received, signed] = [manualClock(), createNotifier(), new Set<number>()]
  const store = createGrantedSecretStore({
    readerId,
    reporter: createSecretReporter(clock.now),
    announce: () => undefined,
  })
  const values: NodeValues = {
    ...store,
    received,
    clock,
    announce: () => undefined,
    request: async (_, until) => await received.wait(until),
    sealed: {
      refresh: async () => undefined,
      addReaderKey: async () => undefined,
      verify: (_, [version = 0]) => {
        if (!signed.has(version)) throw new TrustError('SEALED_VALUE_REFUSED', 'the value is not signed')
      },
    },
  }
  const put = (version: number, suffix = '', labels = {}): void => {
    const [value, sealedFile] = [Uint8Array.of(version), Uint8Array.of(version)]
    const all = { 'leastwise.version': String(version), ...labels }
    const secret = { id: `${readerId}.s1${suffix}`, name: 'db', labels: all, value, sealedFile }
    const changes = [{ action: 'update', item: { kind: 'secret', secret } }] as const
    store.apply({ kind: 'incremental', appliesTo: '', resultsIn: '', changes })
    received.notify()
  }
  return { clock, signed, values, put }
}

/** Connects a process to the memory, and returns the versions and the error codes that it gets. */
function connectProcess(values: NodeValues) {
  const get = async (): Promise<Buffer> => values.find('db')!.value.expose((bytes) => Buffer.from(bytes))
  const secrets = {
    get,
    env: async () => ({ db: String((await get())[0]) }),
    watch: async function* () {
      yield await get()
    },
  }
  const answers: unknown[] = []
  const { take } = createSecretServer(secrets, values, ({ value, error }) => {
    answers.push(error?.code ?? (value?.length === 1 ? value[0] : String(value)))
  })
  return { take, answers }
}

describe('the first read of a value that a shared node has in memory', () => {
  it('fails after 30 seconds if the signature has ended, while an earlier reader keeps the value', async () => {
    const { clock, signed, values, put } = createMemory()
    const [earlier, later] = [connectProcess(values), connectProcess(values)]
    signed.add(1)
    put(1)
    earlier.take({ type: 'env', id: 1, prefix: '' })
    await clock.advance(0)
    signed.clear()
    for (const { take } of [earlier, later]) take({ type: 'get', id: 2, name: 'DB' })
    later.take({ type: 'env', id: 3, prefix: '' })
    later.take({ type: 'next', id: 4, name: 'db' })
    await clock.advance(29_000)
    expect([earlier.answers, later.answers]).toEqual([['{"db":"1"}', 1], []])
    await clock.advance(60_000)
    expect(later.answers).toEqual(['SEALED_VALUE_REFUSED', 'SEALED_VALUE_REFUSED'])
    signed.add(2)
    put(2)
    await clock.advance(0)
    expect(later.answers.slice(2)).toEqual([2])
  })

  it('is not deceived by a signed value that the node has dropped for its lower version', async () => {
    const { clock, signed, values, put } = createMemory()
    put(5)
    signed.add(4)
    put(4)
    const refused = expect(checkFirstRead(values, 'db', signal)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    await clock.advance(30_000)
    await refused
  })

  it('fails from the moment at which the value expires', async () => {
    const { clock, signed, values, put } = createMemory()
    signed.add(1)
    put(1, '', { [EXPIRY_LABEL]: String(clock.now() + 1) })
    await checkFirstRead(values, 'db', signal)
    await clock.advance(1)
    await expect(checkFirstRead(values, 'db', signal)).rejects.toThrowCode('SECRET_EXPIRED')
  })

  it('gives a new program no other value of a rotation whose signature has ended', async () => {
    const { signed, values, put } = createMemory()
    put(1, '.previous')
    put(2)
    const countFor = async () => (await checkValuesOfNewProgram(values, ['db'], signal))('db')?.secret.values.size
    signed.add(2)
    expect(await countFor()).toBe(1)
    signed.add(1)
    expect(await countFor()).toBe(2)
  })
})

describe('a running program whose node has a new holder', () => {
  it('waits without a limit for a value that is refused or has expired, but not for a revoked one', async () => {
    const { clock, values, put } = createMemory()
    const refusing = (code: string) => ({
      ...values,
      request: () => Promise.reject(Object.assign(new Error(), { code })),
    })
    const ended: string[] = []
    for (const [title, own] of Object.entries({
      refused: values,
      expired: refusing('SECRET_EXPIRED'),
      revoked: refusing('SECRET_NOT_GRANTED'),
    }))
      void awaitValuesOfRunningProgram(own, ['db'], signal).then(() => ended.push(title))
    await clock.advance(100_000)
    expect(ended).toEqual(['revoked'])
    put(1)
    await clock.advance(10_000)
    expect(ended).toEqual(['revoked', 'refused', 'expired'])
  })
})
