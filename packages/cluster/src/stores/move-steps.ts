import { randomUUID } from 'node:crypto'
import { checkOptions, OPTION_TYPES } from '@leastwise/base'
import { emitWarning, openBlock, type Site, type Store, siteInDirectory, siteInStore } from '@leastwise/base/node'
import { IdentityError } from '@leastwise/identity/internal'

/** The CA is the first to close and the last to open. So no server starts with a part of the blocks. */
const NAMES = ['ca', 'secrets', 'tokens'] as const
type Name = (typeof NAMES)[number]
type Place = { readonly directory: string } | { readonly store: Store }

interface Move {
  readonly name: Name
  readonly source: Site
  readonly target: Site
}

const PLACE = '{ directory } or { store }'
const BLOCKS = 'a list with ca, tokens or secrets'
const TYPES = {
  ...OPTION_TYPES,
  'true or false': (value: unknown): boolean => typeof value === 'boolean',
  [PLACE]: (value: unknown): boolean => {
    const { directory, store } = Object(value) as Readonly<Record<string, unknown>>
    const isValid = OPTION_TYPES['the path of a directory'](directory) || OPTION_TYPES['an object'](store)
    return isValid && Object.keys(value as object).length === 1
  },
  [BLOCKS]: (value: unknown): boolean =>
    Array.isArray(value) && value.length > 0 && value.every((name: Name) => NAMES.includes(name)),
}
const OPTIONS = {
  from: PLACE,
  to: `${PLACE}?`,
  targetIsLost: 'true or false?',
  unlockKey: 'an unlock key or a pair of keys',
  blocks: `${BLOCKS}?`,
} as const

const PROBLEMS = {
  CLUSTER_EXISTS: 'exists in the target, or has moved from there; give an empty directory or store',
  CLUSTER_MISSING: 'is missing in the source; check from, or list your blocks in blocks',
  STATE_MOVED: 'has moved already; open the target of that move with clusterId, or see the option targetIsLost',
} as const
const refusal = (code: keyof typeof PROBLEMS, name: Name): Error =>
  new IdentityError(code, `moveBlocks: "${name}" ${PROBLEMS[code]}`)

/** The stored markers alone decide the next step, so a repeated call goes on where the last one has ended. */
function nextStep({ name, source, target }: Move): { step: 'done' | 'fill' | 'reserve' | 'retire'; id: string } {
  const [from, to] = [source.status(), target.status()]
  if (from.kind === 'moved') {
    if (to.kind === 'live') return { step: 'done', id: from.id }
    if (to.kind === 'reserved' && from.id.startsWith(to.id)) return { step: 'fill', id: from.id }
    // Any other target would get a second CA, which lacks the later evictions.
    throw refusal('STATE_MOVED', name)
  }
  if (to.kind === 'empty') return { step: 'reserve', id: randomUUID() }
  if (to.kind === 'reserved') return { step: 'retire', id: `${to.id}.${randomUUID()}` }
  // A retired source may have the only copy of its root.
  throw refusal('CLUSTER_EXISTS', name)
}

/** A directory stores no id. So its state counts only if it `wasReserved` for this source during this call. */
async function checkArrival(move: Move, wasReserved: boolean): Promise<void> {
  const { id } = await move.target.read()
  if (id === undefined ? !wasReserved : id !== nextStep(move).id) throw refusal('STATE_MOVED', move.name)
}

async function moveAll(moves: readonly Move[]): Promise<void> {
  const steps = moves.map((move) => nextStep(move).step)
  for (const [at, move] of moves.entries())
    await (steps[at] === 'done' ? checkArrival(move, steps[0] === 'fill') : move.source.read())
  for (const step of ['reserve', 'retire'] as const)
    for (const move of moves)
      for (let next = nextStep(move); next.step === step; next = nextStep(move))
        if (step === 'reserve') await move.target.mark({ kind: 'reserved', id: next.id })
        else await move.source.mark({ kind: 'moved', id: next.id })
  for (const move of moves.toReversed()) {
    const { step, id } = nextStep(move)
    if (step === 'fill') await move.target.fill((await move.source.read()).events, id)
    await checkArrival(move, true)
  }
}

async function reviveAll(moves: readonly Move[]): Promise<void> {
  for (const { name, source } of moves.toReversed()) {
    const { events } = await source.read()
    if (source.status().kind !== 'moved') continue
    await source.fill(events, randomUUID())
    emitWarning(`"${name}" opens again; delete the target of its move, and repeat any changes that were made there`)
  }
}

/** Implements `moveBlocks` of `move-blocks.ts`, which loads this file on demand. */
export async function moveBlocks(options: {
  readonly from: Place
  readonly to?: Place
  readonly targetIsLost?: boolean
  readonly unlockKey: string | Uint8Array | readonly (string | Uint8Array)[]
  readonly blocks?: readonly Name[]
}): Promise<void> {
  const { from, to, targetIsLost = false, unlockKey, blocks } = checkOptions('moveBlocks', options, OPTIONS, TYPES)
  if (targetIsLost === (to !== undefined)) throw new TypeError('moveBlocks: give to or targetIsLost, and not both')
  const names = NAMES.filter((name) => blocks?.includes(name) ?? true)
  const withSite = async (name: Name, place: Place, use: (site: Site) => Promise<void>): Promise<void> =>
    await openBlock(name, { ...place, unlockKey }, IdentityError, async (block) => {
      await use(await (block.store === null ? siteInDirectory(block) : siteInStore(block, block.store)))
      await block.methods(block.settled).close()
    })
  const openNext = async (moves: readonly Move[]): Promise<void> => {
    const name = names[moves.length]
    if (name === undefined) return await (targetIsLost ? reviveAll(moves) : moveAll(moves))
    await withSite(name, from, async (source) => {
      if (source.status().kind === 'empty') throw refusal('CLUSTER_MISSING', name)
      const goOn = async (target: Site): Promise<void> => await openNext([...moves, { name, source, target }])
      await (to === undefined ? goOn(source) : withSite(name, to, goOn))
    })
  }
  await openNext([])
}
