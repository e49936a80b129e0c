// Tries each order of the steps of the writers of one file, on a disk in memory. A writer that makes no further step is
// a killed writer, so the rules are checked after each step.
import { basename } from 'node:path'
import { describe, expect, it } from 'vitest'
import {
  replaceSharedFile,
  type SharedFileSteps,
} from '../../../../packages/base/src/node/directory/replace-shared-file.ts'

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
  readonly change?: (steps: SharedFileSteps) => SharedFileSteps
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
      ownPath = path
      await step('create', () => void files.set(ownName(), `by ${id}`))
      return { write: async () => undefined, sync: async () => undefined, close: async () => undefined }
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
  await new Promise<void>((resolve) => {
    writer.onIdle = resolve
    void replaceSharedFile(NAME, new Uint8Array(), isFirst, rules.change?.(steps) ?? steps).then(
      end,
      (error: unknown) => end(String(error)),
    )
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
  return haveEnded && files.size > 1 ? 'a temporary file was left' : null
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

  it('would lose a write if they left the temporary files of the others', async () => {
    const change = (steps: SharedFileSteps): SharedFileSteps => ({ ...steps, list: async () => [] })
    expect((await explore({ count: 2, attempts: 1, change })).faults).toContain('a write was lost')
  })
})
