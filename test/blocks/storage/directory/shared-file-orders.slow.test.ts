// Tries each order of the steps of the writers of one file, on a disk in memory. A writer that makes no further step is
// a killed writer, so the rules are checked after each step.
import { basename } from 'node:path'
import { describe, expect, it } from 'vitest'
import { busyFileWriter } from '../../../../blocks/storage/src/directory/replace-busy-file.ts'
import { replaceSharedFile, type SharedFileSteps } from '../../../../packages/base/src/node/replace-shared-file.ts'

const [NAME, FIRST_CONTENT] = ['keys', 'first']

interface Writer {
  /** Each step with its result. The writer's next step follows from these alone. */
  readonly past: string[]
  /** Makes the step for which the writer waits. It is null after the writer's end. */
  nextStep: (() => void) | null
  /** Called when the writer waits for a step, or has ended. */
  onIdle: () => void
  outcome?: string
}

interface Race {
  readonly writers: readonly Writer[]
  /** The content of each file, by its name. */
  readonly files: Map<string, string>
  /** The content that each rename has replaced. */
  readonly replaced: string[]
}

interface Rules {
  readonly count: number
  /** A writer stops for good at the pause after this attempt. */
  readonly attempts: number
  /** Whether the writers list the directory only if they find a claim. */
  readonly claims?: boolean
  readonly change?: (steps: SharedFileSteps) => SharedFileSteps
}

const isClaim = (name: string): boolean => name.includes('.after-')
const idle = async (): Promise<void> => undefined
const OPEN_FILE = { write: idle, sync: idle, close: idle }

/** Returns a writer with claims that is past its first write, which always lists the directory. */
async function writerAfterFirstWrite(steps: SharedFileSteps): Promise<ReturnType<typeof busyFileWriter>> {
  const present = { ...steps, create: async () => OPEN_FILE, list: async () => [], remove: idle, rename: idle }
  const replace = busyFileWriter(NAME, present)
  await replace(new Uint8Array(), 'earlier', async () => 'earlier')
  Object.assign(present, steps)
  return replace
}

/** Starts a writer that replaces only the first content. */
async function startWriter({ files, replaced }: Omit<Race, 'writers'>, id: number, rules: Rules): Promise<Writer> {
  const writer: Writer = { past: [], nextStep: null, onIdle: () => undefined }
  const step = async <Result>(name: string, act: () => Result): Promise<Result> =>
    await new Promise((resolve) => {
      writer.nextStep = () => {
        const result = act()
        writer.past.push(`${name} ${String(result)}`)
        resolve(result)
      }
      writer.onIdle()
    })
  const end = (outcome: string): void => {
    Object.assign(writer, { outcome, nextStep: null })
    writer.onIdle()
  }
  let attempt = 1
  // The random name of a temporary file is replaced by one that is the same in each run.
  const ownName = (): string => `${NAME}.tmp.${`${id}${attempt}`.padStart(16, '0')}`
  let ownPath = ''
  const nameOf = (path: string): string => (path === ownPath ? ownName() : basename(path))
  const steps: SharedFileSteps = {
    create: async (path) => {
      if (isClaim(path)) {
        const isNew = await step('claim', () => !files.has(path) && files.set(path, '').has(path))
        if (!isNew) throw Object.assign(new Error('the file exists'), { code: 'EEXIST' })
        return OPEN_FILE
      }
      ownPath = path
      await step('create', () => void files.set(ownName(), `by ${id}`))
      return OPEN_FILE
    },
    list: async () => {
      const names = await step('list', () => [...files.keys()].sort())
      return names.map((name) => (name === ownName() ? basename(ownPath) : name))
    },
    remove: async (path) => await step('remove', () => void files.delete(nameOf(path))),
    rename: async (from) => {
      const isRenamed = await step('rename', () => {
        const content = files.get(nameOf(from))
        if (content === undefined) return false
        replaced.push(files.get(NAME)!)
        files.set(NAME, content)
        return files.delete(nameOf(from))
      })
      if (!isRenamed) throw Object.assign(new Error('no such file'), { code: 'ENOENT' })
    },
    syncDirectory: async () => undefined,
    pause: async () => {
      attempt += 1
      if (attempt > rules.attempts) await new Promise(() => end('disturbed'))
    },
  }
  const isFirst = async (): Promise<boolean> => await step('check', () => files.get(NAME) === FIRST_CONTENT)
  const ownSteps = rules.change?.(steps) ?? steps
  const replaceWithClaim = rules.claims === true ? await writerAfterFirstWrite(ownSteps) : null
  const readId = async (): Promise<string> => ((await isFirst()) ? FIRST_CONTENT : 'other')
  await new Promise<void>((resolve) => {
    writer.onIdle = resolve
    const replacing =
      replaceWithClaim?.(new Uint8Array(), FIRST_CONTENT, readId) ??
      replaceSharedFile(NAME, new Uint8Array(), isFirst, ownSteps)
    void replacing.then(end, (error: unknown) => end(String(error)))
  })
  return writer
}

async function advance(writer: Writer): Promise<void> {
  await new Promise<void>((resolve) => {
    writer.onIdle = resolve
    writer.nextStep!()
  })
}

async function replay(order: readonly number[], rules: Rules): Promise<Race> {
  const disk = { files: new Map([[NAME, FIRST_CONTENT]]), replaced: [] }
  const writers: Writer[] = []
  for (let id = 0; id < rules.count; id += 1) writers.push(await startWriter(disk, id, rules))
  for (const id of order) await advance(writers[id]!)
  return { ...disk, writers }
}

function findFault({ writers, files, replaced }: Race): string | null {
  if (replaced.some((content) => content !== FIRST_CONTENT)) return 'a write was lost'
  if (
    writers.some(
      ({ outcome }, id) => outcome !== undefined && (outcome === 'replaced') !== (files.get(NAME) === `by ${id}`),
    )
  )
    return 'an outcome is wrong'
  const haveEnded = writers.every(({ nextStep }) => nextStep === null)
  // A writer that has stopped at a pause leaves its claim.
  const hasStopped = writers.some(({ outcome }) => outcome === 'disturbed')
  const left = [...files.keys()].filter((name) => name !== NAME && !(hasStopped && isClaim(name)))
  return haveEnded && left.length > 0 ? 'a temporary file was left' : null
}

/** Visits each state that an order of steps can reach. Orders that lead to the same state are followed once. */
async function explore(rules: Rules): Promise<{ faults: string[]; endings: string[] }> {
  const [visited, faults, endings] = [new Set<string>(), new Set<string>(), new Set<string>()]
  const orders: (readonly number[])[] = [[]]
  for (let order = orders.pop(); order !== undefined; order = orders.pop()) {
    const race = await replay(order, rules)
    const state = JSON.stringify([race.writers.map(({ past }) => past), [...race.files].sort(), race.replaced])
    if (visited.has(state)) continue
    visited.add(state)
    const fault = findFault(race)
    if (fault !== null) faults.add(fault)
    const waiting = [...race.writers.keys()].filter((id) => race.writers[id]!.nextStep !== null)
    if (waiting.length === 0)
      endings.add(
        race.writers
          .map(({ outcome }) => outcome!)
          .sort()
          .join(' '),
      )
    for (const id of waiting) orders.push([...order, id])
  }
  return { faults: [...faults], endings: [...endings].sort() }
}

describe('the writers of a shared file', () => {
  it('lose no write in any order of two writers, which both try twice', async () => {
    const endings = ['disturbed disturbed', 'disturbed replaced', 'refused replaced']
    expect(await explore({ count: 2, attempts: 2 })).toEqual({ faults: [], endings })
  })

  it('lose no write in any order of three writers', { timeout: 300_000 }, async () => {
    expect(await explore({ count: 3, attempts: 1 })).toEqual({
      faults: [],
      endings: [
        'disturbed disturbed disturbed',
        'disturbed disturbed replaced',
        'disturbed refused replaced',
        'refused refused replaced',
      ],
    })
  })

  it('lose no write with claims, in any order of two writers, which both try twice', async () => {
    // The first writer removes no file, so one of the two always succeeds.
    const endings = ['disturbed replaced', 'refused replaced']
    expect(await explore({ count: 2, attempts: 2, claims: true })).toEqual({ faults: [], endings })
  })

  it('lose no write with claims, in any order of three writers', { timeout: 300_000 }, async () => {
    expect((await explore({ count: 3, attempts: 1, claims: true })).faults).toEqual([])
  })

  it('would lose a write if they left the temporary files of the others', async () => {
    const change = (steps: SharedFileSteps): SharedFileSteps => ({ ...steps, list: async () => [] })
    expect((await explore({ count: 2, attempts: 1, change })).faults).toContain('a write was lost')
  })
})
