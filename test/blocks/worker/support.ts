import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { globalAgent } from 'node:https'
import {
  IDENTITY_LINK,
  type IdentityLink,
  SECRETS_LINK,
  type SecretsLink,
} from '@leastwise/protocol/links/block-links.ts'
import { createCsr } from 'leastwise/identity'
import { type Ca, createNodeKey, type Identity, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import {
  openSecrets,
  type ReceivedTask,
  type ReceiveOptions,
  type ReceiveSecretsOptions,
  receiveSecrets,
  type StartingTask,
} from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { onTestFinished } from 'vitest'
import { decodeAnswer } from '../../../packages/secrets/src/wire/answer.ts'
import { testStore } from '../../support/test-store.ts'
import { until } from '../../support/until.ts'
import { closedAtEnd } from '../machine/support.ts'
import { mockIdentityLink } from './mock-links.ts'

let count = 0
const newNodeId = (): string => String((count += 1)).padStart(25, 'n')

/** Adds a node to the CA, and returns what `peerOf` would. */
export async function addNode(ca: Ca, zone?: string) {
  const nodeId = newNodeId()
  await ca.sign(await createCsr(createNodeKey()), { nodeId, role: 'worker', ...(zone === undefined ? {} : { zone }) })
  return { nodeId, clusterId: ca.clusterId }
}

/** Opens the identity of a worker that calls the CA directly. */
export async function openWorkerIdentity(ca: () => Ca): Promise<Identity> {
  const grant = { nodeId: newNodeId(), role: 'worker' } as const
  const sign = async (csr: string): Promise<string> => await ca().sign(csr, grant)
  const calls = { join: sign, renew: sign, onRenewalFailed: () => undefined }
  return closedAtEnd(await openIdentity({ store: memoryStore(), trustBundle: ca().trustBundle, ...calls }))
}

/** Opens a CA and its secrets in one store. `open` opens a further manager. */
export async function openCluster(more: Pick<ReceiveSecretsOptions, 'clock'> = {}) {
  const [table, unlockKey] = [testStore(), generateUnlockKey()]
  const open = async () => {
    const ca = closedAtEnd(await openCa({ store: table.store, unlockKey, ...more }))
    return { ca, secrets: closedAtEnd(await openSecrets({ store: table.store, unlockKey, ca, ...more })) }
  }
  return { table, unlockKey, open, ...(await open()) }
}

/** Returns the tag of an answer, and the content of each file by task. */
export function readAnswer(text: string, { nodeId }: { readonly nodeId: string }) {
  const { tag, set } = decodeAnswer(text, nodeId)
  const items = set?.changes.map(({ item }) => item) ?? []
  const values = new Map(
    items.flatMap((item) => ('secret' in item ? [[item.secret.id, item.secret.value] as const] : [])),
  )
  const textOf = (id: string) => values.get(id)?.expose((bytes) => Buffer.from(bytes).toString())
  const tasks = items
    .flatMap((item) => ('task' in item ? [item.task] : []))
    .map(({ taskId, references }) => [
      taskId,
      Object.fromEntries(references.map((one) => [one.target, textOf(one.secretId)])),
    ])
  return { tag: tag ?? '', values: values.size, tasks: set && (Object.fromEntries(tasks) as Record<string, object>) }
}

/** Starts `receiveSecrets`. By default, each task runs until its signal aborts. */
export function startReceiver(options: Pick<ReceiveOptions, 'identity'> & Partial<ReceiveOptions>) {
  const [runs, errors, stop] = [[] as StartingTask[], [] as (Error & { code?: string })[], new AbortController()]
  const ended = receiveSecrets({
    onError: (error) => void errors.push(error),
    signal: stop.signal,
    ...options,
    run: (task) => {
      runs.push(task)
      return options.run === undefined ? once(task.signal, 'abort') : options.run(task)
    },
  })
  const settled = Promise.allSettled([ended])
  onTestFinished(async () => {
    stop.abort()
    await settled
  })
  const started = async (at: number): Promise<StartingTask> =>
    await until(`the run number ${at}`, () => runs[at] ?? null)
  return { runs, errors, stop, ended, started }
}

export const fileOf = ({ directory }: ReceivedTask, name: string): string =>
  readFileSync(`${directory}/${name}`, 'utf8')

/** The part of the secrets that `serveHttps` calls. */
export const linkOf = (secrets: object): SecretsLink => Reflect.get(secrets, SECRETS_LINK) as SecretsLink

type Send = NonNullable<IdentityLink['askSecrets']>

/**
 * Opens secrets with the value `one` for `db`, and a mock of an identity with `url`. Its messages go through `net.send`,
 * which a test may replace. No certificate is needed, so this is quick.
 */
export async function openLinkedPair(directory?: string) {
  const [table, unlockKey] = [testStore(), generateUnlockKey()]
  const ca = { clusterId: 'c', node: async () => ({}), evictions: async () => '' }
  const open = async () => closedAtEnd(await openSecrets({ store: table.store, unlockKey, ca }))
  const deliver: Send = async (message, signal) => await linkOf(net.secrets).answer('n', { ...message }, signal)
  const net = { secrets: await open(), send: deliver }
  const link = mockIdentityLink({ directory, askSecrets: async (...given) => await net.send(...given) })
  const identity = {
    ...{ nodeId: 'n', isEvicted: false, [IDENTITY_LINK]: link },
    clientOptions: () => ({ agent: globalAgent }),
    updateEvictions: async () => undefined,
    renewNow: async () => undefined,
  }
  await net.secrets.put('db', 'one')
  const granted = async () => (await net.secrets.list()).flatMap(({ users }) => users.map(({ taskId }) => taskId))
  return {
    ...{ table, open, net, deliver, identity, granted, secrets: net.secrets },
    ask: async (after: string) => await net.secrets.assignments({ nodeId: 'n', clusterId: 'c' }, after),
    grant: async (taskId: string, name = 'db') => await net.secrets.grant({ taskId, nodeId: 'n', files: { db: name } }),
    released: async () => await until('the release', async () => (await granted()).length === 0),
  }
}
