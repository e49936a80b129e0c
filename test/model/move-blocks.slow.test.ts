// Interrupts `moveBlocks` at each write, and starts servers in between. The model is the content that a server has
// last acknowledged. At most one storage serves, it has that content, and a documented call always brings it back.
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import * as fc from 'fast-check'
import type { Store } from 'leastwise/identity/node'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import {
  bytesAt,
  contentOf,
  KINDS,
  move,
  NEW,
  openServer,
  PAIRS,
  populate,
  reopen,
  type Storage,
  work,
} from '../blocks/storage/move/support.ts'
import { collectWarnings } from '../support/warnings.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 15)

/** A killed call cleans nothing up. A delayed append reaches its store during the next call. */
const FAULTS = ['fails at', 'is killed before', 'is killed after', 'is delayed at'] as const
interface Fault {
  readonly kind: (typeof FAULTS)[number]
  readonly at: number
}

beforeEach(() => void collectWarnings())

class Host {
  source: Storage
  target: Storage
  /** The former sources and the unfinished targets, which nobody has deleted. */
  readonly #others: Storage[] = []
  readonly #delayed: (() => Promise<unknown>)[] = []
  #content = ''
  #changes = 0

  constructor(source: Storage, target: Storage) {
    this.source = source
    this.target = target
  }

  static async create(from: keyof typeof NEW, to: keyof typeof NEW): Promise<Host> {
    const host = new Host(NEW[from](), NEW[to]())
    host.#content = await populate(host.source)
    return host
  }

  /** Returns whether the fault has occurred. Without it, the call must succeed. */
  async call(name: 'move' | 'reopen', fault?: Fault): Promise<boolean> {
    let writes = 0
    const hasOccurred = (): boolean => writes > (fault?.at ?? Infinity)
    const isDead = (): boolean => hasOccurred() && fault?.kind !== 'fails at'
    const watch = async <Result>(write: () => Promise<Result>, canBeLate: boolean): Promise<Result> => {
      await this.#delayed.shift()?.()
      writes += 1
      if (!hasOccurred()) return await write()
      if (fault?.kind === 'is killed after') await write()
      if (fault?.kind === 'is delayed at' && canBeLate) this.#delayed.push(write)
      throw Object.assign(new Error('no space left'), { code: 'ENOSPC' })
    }
    const watched = (storage: Storage): Storage => {
      if (!('store' in storage)) return storage
      const append: Store['append'] = async (...given) =>
        await watch(async () => await storage.store.append(...given), true)
      return { store: { ...storage.store, append } }
    }
    const { rename, rm } = files
    const spies = [
      vi
        .spyOn(files, 'rename')
        .mockImplementation(async (...given) => await watch(async () => await rename(...given), false)),
      vi.spyOn(files, 'rm').mockImplementation(async (...given) => (isDead() ? undefined : await rm(...given))),
    ]
    syncBuiltinESMExports()
    const from = watched(this.source)
    const outcome = await (name === 'move' ? move(from, watched(this.target)) : reopen(from)).then(
      () => 'success',
      codeOf,
    )
    for (const spy of spies) spy.mockRestore()
    syncBuiltinESMExports()
    expect(hasOccurred() ? ['DISK_FULL', 'STORE_FAILED'] : ['success']).toContain(outcome)
    return hasOccurred()
  }

  /** Starts a server without `clusterId` on each storage that is not empty. Returns the one that serves. */
  async startServers(): Promise<Storage | undefined> {
    const serving: Storage[] = []
    for (const storage of [this.source, this.target, ...this.#others]) {
      if ((await bytesAt(storage)).length === 0) continue
      const server = await openServer(storage).catch(codeOf)
      if (typeof server === 'string') expect(server).toBe('STATE_MOVED')
      else {
        await using running = server
        expect(await contentOf(running)).toBe(this.#content)
        this.#content = await work(running, `secret-${(this.#changes += 1)}`)
        serving.push(storage)
      }
    }
    expect(serving.length).toBeLessThanOrEqual(1)
    return serving[0]
  }

  /** Gives the target up. A delayed write could still complete it, so the operator deletes such a target. */
  async undo(next: Storage, fault?: Fault): Promise<boolean> {
    if (this.#delayed.length === 0) this.#others.push(this.target)
    this.target = next
    const hasFailed = await this.call('reopen', fault)
    if (hasFailed) {
      await this.startServers()
      await this.call('reopen')
    }
    expect(await this.startServers()).toBe(this.source)
    return hasFailed
  }

  /** The target serves, and becomes the source of the next move. */
  goOnTo(next: Storage): void {
    this.#others.push(this.source)
    ;[this.source, this.target] = [this.target, next]
  }

  async finish(): Promise<void> {
    await this.call('move')
    expect(await this.startServers()).toBe(this.target)
  }
}

const codeOf = (error: unknown): string => (error as { readonly code?: string }).code ?? String(error)

describe.each(PAIRS)('a move from a %s to a %s', (from, to) => {
  const faults = FAULTS.filter((kind) => kind !== 'is delayed at' || [from, to].includes('store'))

  it.each(faults)('that %s each write in turn is finished by the same call', async (kind) => {
    let at = 0
    for (; ; at += 1) {
      const host = await Host.create(from, to)
      if (!(await host.call('move', { kind, at }))) break
      if ((await host.startServers()) !== host.target || to === 'store') await host.finish()
    }
    expect(at).toBe(to === 'store' ? 12 : 9)
  })

  it('that is killed after each write in turn is undone by targetIsLost', async () => {
    let at = 0
    for (; ; at += 1) {
      const host = await Host.create(from, to)
      await host.call('move', { kind: 'is killed after', at })
      if ((await host.startServers()) === host.target) break
      await host.undo(NEW.store())
    }
    expect(at).toBe(to === 'store' ? 10 : 8)
  })
})

describe.each(KINDS)('targetIsLost on a %s', (from) => {
  it.each(FAULTS)('that %s each write in turn is finished by the same call', async (kind) => {
    let at = 0
    for (; ; at += 1) {
      const host = await Host.create(from, 'store')
      await host.call('move', { kind: 'fails at', at: 10 })
      if (!(await host.undo(NEW.store(), { kind, at }))) break
    }
    expect(at).toBe(from === 'store' ? 6 : 3)
  })
})

it('a random series of interrupted and undone moves never has two CAs, and loses no change', async () => {
  const kind = fc.constantFrom(...KINDS)
  const fault = fc.record({ kind: fc.constantFrom(...FAULTS), at: fc.nat(12) })
  const step = fc.record({ call: fc.constantFrom('move', 'move', 'move', 'undo'), fault, next: kind })
  await fc.assert(
    fc.property(kind, kind, fc.array(step, { minLength: 4, maxLength: 10 }), async (from, to, steps) => {
      const host = await Host.create(from, to)
      for (const { call, fault, next } of steps) {
        await (call === 'move' ? host.call('move', fault) : host.undo(NEW[next](), fault))
        if ((await host.startServers()) === host.target) host.goOnTo(NEW[next]())
      }
      await host.finish()
    }),
    { seed: SEED, numRuns: RUNS, endOnFailure: process.env['MODEL_SHRINK'] === undefined },
  )
})
