// Two operators sign, rotate keys and countersign drafts, while file operations and the check before a publication
// fail. Their keys come from the seed, so each published file must have the same bytes in both releases.

import { createHash } from 'node:crypto'
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { clearWrapper } from '@leastwise/identity/node/parts'
import { systemError, watchFileCalls } from './file-calls.ts'
import type { Release, Scenario, Stage } from './scenario.ts'
import { seedKeys } from './seeded-keys.ts'

const STEPS = 30
const DAY_MS = 86_400_000

interface Operator {
  readonly publisher: Awaited<ReturnType<Release['openPublisher']>>
  readonly directory: string
  readonly publicKey: string
}

function noteFiles({ trace }: Stage, directory: string): void {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()
  const files = names.filter((name) => statSync(join(directory, name)).isFile())
  const digestOf = (name: string): string =>
    createHash('sha256')
      .update(readFileSync(join(directory, name)))
      .digest('base64')
      .slice(0, 8)
  // A key file has a random nonce, but its name is the digest of its public key.
  const describe = (name: string): string => (name.endsWith('.key') ? name.slice(0, 16) : `${name}=${digestOf(name)}`)
  trace.note('files', ...files.map(describe))
}

/** Gives the folders that operators share to the other operator. */
function handOver(from: string, to: string): void {
  for (const folder of ['public', 'draft']) {
    rmSync(join(to, folder), { recursive: true, force: true })
    if (existsSync(join(from, folder))) cpSync(join(from, folder), join(to, folder), { recursive: true })
  }
}

async function callAtRandom({ dice }: Stage, { publisher }: Operator, keys: readonly string[]): Promise<unknown> {
  const role = dice.pick(['targets', 'build'])
  const roll = dice.below(100)
  if (roll < 22) return await publisher.sign({ [`job-${dice.below(3)}`]: { command: [`/bin/${roll}`] } }, role)
  if (roll < 34) return await publisher.delegate('build', ['job-*'], dice.pick([{}, { keys }]))
  if (roll < 46) return await publisher.rotate(dice.pick([role, 'root', 'timestamp']), dice.pick([{}, {}, { keys }]))
  if (roll < 58) return await publisher.renew(dice.pick([[], [], ['root', 'targets']]))
  if (roll < 62) return await publisher.setPolicy({ rules: [{ signers: [role] }] })
  if (roll < 68) return await publisher.discard().then(publisher.status)
  if (roll < 72) return await publisher.countersign('another id')
  const { draft } = await publisher.status()
  return await publisher.countersign(draft?.id ?? '')
}

/** Renews a copy of the directory twice, as a timer on a server does, and compares the directory with that copy. */
async function compareWithTimer({ release, directory }: Stage, operator: Operator, now: () => number): Promise<string> {
  const copy = join(directory, 'timer')
  rmSync(copy, { recursive: true, force: true })
  cpSync(operator.directory, copy, { recursive: true })
  const timer = await release.openPublisher({ directory: copy, wrapper: clearWrapper, now })
  await timer.renew()
  await timer.renew()
  return await operator.publisher.compare((await timer.publicFiles())!)
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace, directory } = stage
  let time = Date.UTC(2026, 0, 1)
  const now = (): number => time
  const onWarning = (message: string): void => trace.note('onWarning', message)
  const options = { wrapper: clearWrapper, now, ...(dice.oneIn(2) && { onWarning }) }
  using _keys = seedKeys(dice)
  const [alice, bob] = [join(directory, 'alice'), join(directory, 'bob')]
  const first = await release.createPublisher({ ...options, directory: alice })
  handOver(alice, bob)
  const root = readFileSync(join(alice, 'public/root.json'))
  const second = await release.openPublisher({ ...options, directory: bob, root })
  const operators: readonly Operator[] = [
    { publisher: first, directory: alice, publicKey: await first.createKey() },
    { publisher: second, directory: bob, publicKey: await second.createKey() },
  ]
  const keys = operators.map(({ publicKey }) => publicKey)
  for (const { publisher } of operators)
    publisher.beforePublishing?.(async () => {
      trace.note('the check before a publication')
      if (dice.oneIn(8)) throw new Error('the server has a newer publication')
    })

  let writesUntilFault = Infinity
  using _files = watchFileCalls((call) => {
    if (!/^(rename|rm|mkdir) /.test(call)) return
    trace.note(trace.withNamedIds(call))
    writesUntilFault -= 1
    if (writesUntilFault === 0) throw systemError('ENOSPC')
  })
  for (let step = 0; step < STEPS; step += 1) {
    const [operator, other] = (dice.oneIn(3) ? operators.toReversed() : operators) as [Operator, Operator]
    time += dice.oneIn(40) ? 350 * DAY_MS : 1000
    writesUntilFault = Infinity
    if (dice.oneIn(12)) await trace.call('compare', async () => await compareWithTimer(stage, operator, now))

    if (dice.oneIn(8)) writesUntilFault = 1 + dice.below(6)
    const seenFile = join(operator.directory, 'keys/seen')
    const losesSeenFile = dice.oneIn(30)
    if (losesSeenFile) renameSync(seenFile, `${seenFile}.lost`)
    const labels = dice.oneIn(4) ? ['first call', 'second call'] : ['call']
    const calls = labels.map((label) => ({ label, ended: callAtRandom(stage, operator, keys) }))
    // Release 0.15 takes no lock, so its second call begins a little sooner. Both ends are noted after all file calls.
    await Promise.allSettled(calls.map(({ ended }) => ended))
    for (const { label, ended } of calls) await trace.call(label, () => ended)
    if (losesSeenFile) renameSync(`${seenFile}.lost`, seenFile)

    noteFiles(stage, operator.directory)
    if (!dice.oneIn(12)) handOver(operator.directory, other.directory)
  }
  // The number of a file descriptor depends on the other open files, such as the publisher's lock.
  trace.leaveOut(/(?<=\/proc\/self\/fd\/)\d+/g)
  // Release 0.15 has another name for the temporary file of `keys/seen`.
  trace.leaveOut(/\.seen\.(?=#)|seen\.tmp\./g)
}

export const PUBLICATIONS: Scenario = {
  play,
  seeds: 4,
  cases: [
    'call returns null',
    'missing: 1',
    'DRAFT_WAITING',
    'DRAFT_CHANGED',
    'STATE_LOST',
    'ENOSPC',
    'a newer publication',
    'compare returns',
    'onWarning',
  ],
}
