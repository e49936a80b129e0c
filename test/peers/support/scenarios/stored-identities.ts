// Opens, renews and locks the identity of a worker or a server, in a directory or a store. Two processes may share the
// store. Requests to the CA and writes fail at random. The trace has the decrypted record after each step.

import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Block, openBlock, openBlockState } from '@leastwise/base/node'
import { IdentityError } from '@leastwise/identity'
import type { OpenIdentity } from '@leastwise/identity/node'
import { clearWrapper, openKeyFile } from '@leastwise/identity/node/parts'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { newGrant } from '../../../identity/blocks/support.ts'
import { sleepForEver } from '../../../model/increments/stepped-worker.ts'
import { testStore } from '../../../support/test-store.ts'
import { systemError, watchFileCalls } from './file-calls.ts'
import { describeError, type Release, type Scenario, type Stage, settle } from './scenario.ts'

const STEPS = 24
const HOUR_MS = 3_600_000

type Fault = 'none' | 'the CA is down' | 'writes are lost' | 'responses are lost'

async function readState(block: Block): Promise<object> {
  const evolve = (state: object, change: object): object => ({ ...state, ...change })
  const stored = await openBlockState(block, { initial: {}, evolve, snapshot: (state) => [state], create: () => [] })
  return stored.state()
}

async function readKeyFile(block: Block): Promise<object | null> {
  const wrapper = block.wrapper() ?? clearWrapper
  await using file = await openKeyFile(block.pathOf('key'))
  const content = await file.load(wrapper)
  if (content === null) return null
  const { privateKey, certificateChain, companion } = content
  const more = companion['more'] && Buffer.from((await wrapper.unwrap(companion['more']))!).toString()
  return {
    privateKey: Buffer.from(privateKey).toString('base64'),
    certificateChain,
    companions: Object.keys(companion),
    more: JSON.parse(more ?? 'null') as unknown,
  }
}

class Scene {
  readonly stage: Stage
  readonly ca: Awaited<ReturnType<Release['openCa']>>
  readonly clock: { readonly now: () => number; readonly sleep: typeof sleepForEver }
  readonly records = testStore()
  readonly grant = newGrant()
  readonly isServer: boolean
  readonly usesStore: boolean
  /** The open identities, by the number of their process. */
  readonly identities = new Map<number, OpenIdentity>()
  unlockKey: string | undefined
  fault: Fault = 'none'
  /** Runs during the next request to the CA. */
  duringRequest: (() => Promise<unknown>) | undefined

  constructor(stage: Stage, ca: Scene['ca'], clock: Scene['clock']) {
    this.stage = stage
    this.ca = ca
    this.clock = clock
    this.isServer = stage.dice.oneIn(4)
    this.usesStore = !stage.dice.oneIn(3)
    this.unlockKey = this.usesStore || stage.dice.oneIn(2) ? generateUnlockKey() : undefined
  }

  readonly sign = async (csr: string): Promise<string> => {
    this.stage.trace.note('a request to the CA')
    const { duringRequest } = this
    this.duringRequest = undefined
    await duringRequest?.()
    if (this.fault === 'the CA is down') throw new Error(this.fault)
    return await this.ca.sign(csr, this.grant)
  }

  readonly store = {
    ...this.records.store,
    pollMs: 60_000,
    append: async (name: string, index: number, record: Uint8Array): Promise<boolean> => {
      const isStored = this.fault !== 'writes are lost' && (await this.records.store.append(name, index, record))
      if (this.fault.endsWith('are lost')) throw new Error(this.fault)
      return isStored
    },
  }

  describe({ certificate }: OpenIdentity): string {
    return this.stage.trace.nameOf(certificate)
  }

  async open(processNumber: number, unlockKey: string | string[] | undefined = this.unlockKey): Promise<void> {
    const { release, trace, directory } = this.stage
    await this.identities.get(processNumber)?.close()
    this.identities.delete(processNumber)
    const options = {
      ...(this.usesStore ? { store: this.store } : { directory: join(directory, 'identity') }),
      ...(this.isServer ? { ca: this.ca } : { trustBundle: this.ca.trustBundle, join: this.sign, renew: this.sign }),
      ...(unlockKey !== undefined && { unlockKey }),
      clock: this.clock,
      onEvent: ({ event }: { readonly event: string }) => trace.note('event', event),
      onRenewalFailed: (error: Error) => trace.note('onRenewalFailed', describeError(error)),
    }
    const open = async () => await release.openIdentity(options)
    const identity = await trace.call(`open ${processNumber}`, open, (opened) => this.describe(opened))
    if (identity !== undefined) this.identities.set(processNumber, identity)
  }

  async renew(processNumber: number): Promise<void> {
    const identity = this.identities.get(processNumber)
    if (identity === undefined) await this.open(processNumber)
    else await this.stage.trace.call(`renew ${processNumber}`, identity.renewNow, () => this.describe(identity))
  }

  /** Changes the unlock key, by `lock` or by an opening with both keys. */
  async changeUnlockKey(): Promise<void> {
    const nextKey = generateUnlockKey()
    await this.closeAll()
    if (this.unlockKey !== undefined && this.stage.dice.oneIn(2)) await this.open(0, [nextKey, this.unlockKey])
    else {
      await this.open(0)
      await this.identities.get(0)?.lock({ unlockKey: nextKey })
    }
    this.unlockKey = nextKey
  }

  async act(): Promise<void> {
    const { dice, trace } = this.stage
    const processNumber = this.usesStore || dice.oneIn(8) ? dice.below(2) : 0
    const roll = dice.below(100)
    if (roll < 10) {
      await this.changeUnlockKey()
      return
    }
    if (dice.oneIn(4)) this.fault = dice.pick(['the CA is down', 'writes are lost', 'responses are lost'] as const)
    if (this.usesStore && dice.oneIn(4)) this.duringRequest = async () => await this.renew(1 - processNumber)
    if (roll < 30) await this.open(processNumber)
    else if (roll < 75 || this.isServer) await this.renew(processNumber)
    else {
      const list = await this.ca.evictions()
      await trace.call('updateEvictions', async () => await this.identities.get(processNumber)?.updateEvictions(list))
    }
    await settle()
    this.fault = 'none'
    this.duringRequest = undefined
  }

  /** Reads a copy of the storage, and names each key, certificate and list in it. */
  async noteRecord(): Promise<void> {
    const { trace, directory } = this.stage
    const [original, copy] = [join(directory, 'identity'), join(directory, 'copy')]
    const { store, rows } = testStore()
    for (const [name, records] of this.records.rows) rows.set(name, records)
    rmSync(copy, { recursive: true, force: true })
    if (existsSync(join(original, 'identity.key'))) cpSync(join(original, 'identity.key'), join(copy, 'identity.key'))
    const place = this.usesStore ? { store } : { directory: copy }
    const options = { ...place, ...(this.unlockKey !== undefined && { unlockKey: this.unlockKey }) }
    const record = await openBlock('identity', options, IdentityError, async (block) => {
      await using _methods = block.methods(async () => undefined)
      return await (this.usesStore ? readState(block) : readKeyFile(block))
    })
    const withNames = (_field: string, value: unknown): unknown =>
      typeof value === 'string' && value.length > 20 ? trace.nameOf(value) : value
    trace.note('stored', JSON.stringify(record, withNames))
  }

  async closeAll(): Promise<void> {
    for (const identity of this.identities.values()) await identity.close()
    this.identities.clear()
  }
}

async function play(stage: Stage): Promise<void> {
  const { release, dice } = stage
  let time = Date.UTC(2026, 0, 1)
  const clock = { now: () => time, sleep: sleepForEver }
  await using ca = await release.openCa({ store: testStore().store, unlockKey: generateUnlockKey(), clock })
  const scene = new Scene(stage, ca, clock)
  using _files = watchFileCalls((call) => {
    if (scene.fault === 'writes are lost' && /^rename .*identity\.key$/.test(call)) throw systemError('EIO')
  })
  try {
    for (let step = 0; step < STEPS; step += 1) {
      time += dice.pick([1000, 60_000, 2 * HOUR_MS])
      await scene.act()
      await scene.noteRecord()
    }
  } finally {
    await scene.closeAll()
  }
}

export const STORED_IDENTITIES: Scenario = {
  play,
  seeds: 12,
  cases: ['"pendingKey":{', '"evictions":', '"more":{', 'this one follows it', 'ALREADY_RUNNING', 'STORE_FAILED'],
}
