// Opens the stored data of the first two releases. manager/test/vectors/README.md lists the samples.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { openManager } from 'leastwise'
import { callManager } from 'leastwise/operator'
import { systemClock } from 'leastwise/raftlog/node/parts'
import { memoryEtcd, openMemberKey } from 'leastwise/raftlog-etcd'
import { openEtcdLog } from 'leastwise/raftlog-etcd/node'
import { expect, it, onTestFinished } from 'vitest'
import { ledger } from '../../../test/blocks/log/support/ledger.ts'
import { copySample } from '../../../test/support/copy-sample.ts'
import { openTaskHistory } from '../../packages/agent/src/tasks/task-history.ts'
import { runCommandLine } from '../../packages/cli/src/command-line.ts'

const SAMPLES = join(import.meta.dirname, '../vectors/first-releases')
const readJson = (name: string): unknown =>
  JSON.parse(readFileSync(join(SAMPLES, name), 'utf8'), (_, value: { $bytes?: string; $bigint?: string } | null) => {
    if (value?.$bytes !== undefined) return new Uint8Array(Buffer.from(value.$bytes, 'base64'))
    return value?.$bigint === undefined ? value : BigInt(value.$bigint)
  })
const managers = readJson('managers.json') as Record<
  string,
  { unlockKey: string; clusterId: string } & Record<'nodes' | 'secrets' | 'tasks' | 'evicted', string[]>
>

const copyOf = (name: string): string => copySample(join(SAMPLES, name))

it.each(Object.keys(managers))('the key file, the events and the snapshot of %s open', async (name) => {
  const { unlockKey, clusterId, nodes, secrets, tasks, evicted } = managers[name]!
  const directory = copyOf(name)
  await using manager = await openManager({
    directory,
    listen: '127.0.0.1:0',
    unlockKey,
    ...(name.startsWith('0.2') && { state: { ledger } }),
  })
  expect(manager.clusterId).toBe(clusterId)
  expect(
    manager.nodes
      .list()
      .map(({ id, role }) => `${id} ${role}`)
      .sort(),
  ).toEqual(nodes)
  expect(
    manager.secrets
      .list()
      .map((secret) => `${secret.name} ${secret.sizeBytes}`)
      .sort(),
  ).toEqual(secrets)
  expect(manager.tasks.list().map(({ id }) => id)).toEqual(expect.arrayContaining(tasks))
  expect(await callManager(directory, { path: 'node/evictions' })).toMatchObject({
    nodes: evicted.map((id) => ({ id })),
  })
})

it('the etcd records of release 0.1 open', async () => {
  const { place, kvs, member, pin, head } = readJson('0.1/etcd.json') as {
    place: { clusterId: string; logId: string }
    kvs: { key: string; value: Uint8Array }[]
    member: { id: string; secretKey: Uint8Array }
    pin: never
    head: never
  }
  const etcd = memoryEtcd({ clock: systemClock }).connect()
  const wait = { signal: new AbortController().signal }
  await etcd.txn({ compare: [], success: kvs.map((pair) => ({ kind: 'put', ...pair })) }, wait)
  const self = { id: member.id, key: openMemberKey(member.secretKey) }
  const log = await openEtcdLog({ ...place, etcd, member: self, pin, remembered: head }, wait)
  onTestFinished(() => log.close())
  const stored = [(await log.loadSnapshot())!.data]
  for await (const { data } of log.entries()) stored.push(data)
  expect(stored.map((data) => Buffer.from(data).toString())).toEqual(['state after two', 'one', 'two', 'three'])
})

it('the task history of release 0.2 opens', async () => {
  const history = await openTaskHistory(copyOf('0.2'))
  onTestFinished(history.close)
  expect(history.endOf('o0ekkgwwivi0tlqtr7g9k5ktd')).toEqual({ state: 'failed', exitCode: 7, error: 'from the node' })
})

it('the receipts of release 0.2 pass the verification', async () => {
  const streams = { stdin: Readable.from([]), stdout: new PassThrough(), stderr: new PassThrough() }
  const files = ['--verify', join(SAMPLES, '0.2/receipts.jsonl'), '--root', join(SAMPLES, '0.2/root.pem')]
  expect(await runCommandLine(['secret', 'receipts', '--json', ...files], streams)).toBe(0)
  expect(JSON.parse(String(streams.stdout.read()))).toMatchObject({ first: 1, last: 18 })
})
