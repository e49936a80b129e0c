import { type KeyStore, openEnvelope } from '@leastwise/raftlog'
import { generateUnlockKey, nodeCipherSuite, systemRandom } from '@leastwise/raftlog/node'
import { FlattenedEncrypt, flattenedDecrypt, generateSecret } from 'jose'
import { type Effort, rotated, summarize } from '../harness.ts'
import { type Area, type Row, ratioRow, valueRow } from '../row.ts'

const NAME = 'entry/7'
const BURST = 50

/** Returns calls per CPU second. All threads count, because `jose` encrypts in the thread pool. */
async function measure(run: () => unknown, cpuMs: number): Promise<number> {
  const before = process.cpuUsage()
  for (let calls = BURST; ; calls += BURST) {
    for (let at = 0; at < BURST; at += 1) await run()
    const { user, system } = process.cpuUsage(before)
    if (user + system >= cpuMs * 1000) return (calls * 1e6) / (user + system)
  }
}

async function* compare(
  goal: { readonly job: string; readonly atLeast?: number },
  calls: Readonly<Record<'jose' | 'ours', () => unknown>>,
  effort: Effort,
): AsyncGenerator<Row, void, void> {
  const ours = { name: 'openEnvelope', run: calls.ours, rates: [] as number[] }
  const jose = { name: 'jose', run: calls.jose, rates: [] as number[] }
  for (const { run } of [ours, jose]) await measure(run, effort.warmUpMs)
  for (let round = 0; round < effort.rounds; round += 1)
    for (const { run, rates } of rotated([ours, jose], round)) rates.push(await measure(run, effort.sliceMs))
  yield ratioRow({ ...goal, unit: 'records' }, ours, jose)
  for (const { name, rates } of [ours, jose]) yield valueRow(goal.job, name, 1e6 / summarize(rates).median, 'µs')
}

/** `jose` has its cheapest form: AES-256-GCM directly under a key that is already imported. */
export const envelope: Area = async function* (effort) {
  let stored: Uint8Array | null = null
  const keys: KeyStore = {
    load: async () => await Promise.resolve(stored),
    save: async (bytes) => {
      stored = await Promise.resolve(bytes)
    },
  }
  const ports = { keys, suite: nodeCipherSuite, random: systemRandom }
  using ours = await openEnvelope({
    ...ports,
    clusterId: 'c',
    logId: 'n1',
    unlockKey: generateUnlockKey(),
    create: true,
  })
  const key = await generateSecret('A256GCM')
  const data = systemRandom.bytes(1024)
  const encrypt = {
    ours: () => ours.encrypt(NAME, data),
    jose: async () =>
      await new FlattenedEncrypt(data)
        .setProtectedHeader({ alg: 'dir', enc: 'A256GCM' })
        .setAdditionalAuthenticatedData(Buffer.from(NAME))
        .encrypt(key),
  }
  const [record, jwe] = [encrypt.ours(), await encrypt.jose()]
  const decrypt = { ours: () => ours.decrypt(NAME, record), jose: async () => await flattenedDecrypt(jwe, key) }
  yield* compare({ job: 'encrypt 1 KiB, by CPU time', atLeast: 1 }, encrypt, effort)
  yield* compare({ job: 'decrypt 1 KiB, by CPU time' }, decrypt, effort)
}
