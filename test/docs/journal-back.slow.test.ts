import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { compileFunction } from 'node:vm'
import { memoryStore } from 'leastwise/identity/node'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { expect, it } from 'vitest'
import { ROOT } from '../architecture/repository.ts'
import { tempDir } from '../support/temp-dir.ts'
import { blocks } from './blocks.ts'

type Notes = Readonly<Record<string, string>>

/** One entry has at most 16 MiB. */
const LARGE = 17 * 1024 * 1024

it('journal-back.mjs copies a state that fits no entry, and a second run keeps later changes', async () => {
  const [store, unlockKey, directory] = [memoryStore(), generateUnlockKey(), tempDir()]
  const notes = { unlockKey, initial: {} as Notes, evolve: (state: Notes, change: Notes) => ({ ...state, ...change }) }
  const recipe = readFileSync(join(ROOT, 'examples/recipes/move.md'), 'utf8')
  const script = blocks(recipe).find(({ flags }) => flags[0] === 'journal-back.mjs')!.text
  const body = script.replaceAll(/^import .*/gm, '').replace("'data/single/journal'", 'directory')
  const contextExtensions = [{ openJournal, notes, store, unlockKey, directory }]
  const copyBack = compileFunction(`return (async () => {${body}})()`, [], { contextExtensions }) as () => Promise<void>
  {
    await using shared = await openJournal({ ...notes, store, initial: { large: 'x'.repeat(LARGE), note: 'first' } })
    await shared.lock({ unlockKey })
  }
  for (const note of ['first', 'later']) {
    await copyBack()
    await using copy = await openJournal({ ...notes, directory })
    expect([copy.state['large']?.length, copy.state['note']]).toEqual([LARGE, note])
    await copy.append({ note: 'later' })
  }
})
