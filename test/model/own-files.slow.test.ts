// Programs of two tasks start with the option `files`, get new files, and end. The model says that each program reads
// the last files that it was given, and that the tmpfs holds the values of the running programs and no others. An
// ephemeral program also finds no copy that another has made.
//
// A longer search: MODEL_SEED=7 MODEL_RUNS=100 npx vitest run test/model/own-files
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import * as fc from 'fast-check'
import type { StartingTask } from 'leastwise/secrets/node'
import { expect, it, vi } from 'vitest'
import { openLinkedPair, startReceiver } from '../blocks/worker/support.ts'
import { freshRoot } from '../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../support/probes.ts'

const SEED = Number(process.env['MODEL_SEED'] ?? 1)
const RUNS = Number(process.env['MODEL_RUNS'] ?? 2)
const PRINT_FILES = 'while read -r line; do echo "files:" $(cd "$LEASTWISE_SECRETS_DIR" && cat /dev/null $(ls)); done'
const COPY_TO_EMPTY_DIRECTORIES = `[ -z "$(find . /tmp -mindepth 1)" ] &&
  cp -r "$LEASTWISE_SECRETS_DIR/." copy && cp -r copy /tmp/copy || echo 'found a copy'`

const steps = fc.record({
  call: fc.constantFrom('update', 'update', 'bad update', 'exit', 'release'),
  taskId: fc.constantFrom('a', 'b'),
  names: fc.subarray(['key', 'pin']),
  ephemeral: fc.boolean(),
})
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never
type Files = Record<string, string>
type Program = Awaited<ReturnType<StartingTask['start']>>

async function filesSeenBy({ child }: Program): Promise<string> {
  child.stdin?.write('\n')
  return String(await once(child.stdout!, 'data')).trim()
}

function valuesOn(tmpfs: string): string[] {
  const { stdout } = spawnSync('grep', ['-rhoE', 'value-[0-9]+-[a-z]+', tmpfs], { encoding: 'utf8' })
  return stdout.split('\n').filter(Boolean).toSorted()
}

async function runSteps(sequence: readonly Step[]): Promise<void> {
  const tmpfs = freshRoot()
  mkdirSync(tmpfs, { recursive: true, mode: 0o755 })
  const { identity, secrets, grant } = await openLinkedPair()
  const worker = startReceiver({ identity, tmpfs })
  const tasks = new Map<string, StartingTask>()
  const running = new Map<string, { program: Program; files: Files }>()

  const taskOf = async (taskId: string): Promise<StartingTask> => {
    if (!tasks.has(taskId)) {
      const at = worker.runs.length
      await grant(taskId)
      tasks.set(taskId, await worker.started(at))
    }
    return tasks.get(taskId)!
  }

  for (const [at, { call, taskId, names, ephemeral }] of sequence.entries()) {
    const files = Object.fromEntries(names.map((name) => [name, `value-${at}-${name}`]))
    const current = running.get(taskId)
    if (current === undefined) {
      const { start } = await taskOf(taskId)
      const script = ephemeral ? `${COPY_TO_EMPTY_DIRECTORIES}; ${PRINT_FILES}` : PRINT_FILES
      running.set(taskId, { program: await start('sh', ['-c', script], { files, ephemeral, stdio: 'pipe' }), files })
    } else if (call === 'update') {
      await current.program.updateFiles!(files)
      current.files = files
    } else if (call === 'bad update') {
      await expect(current.program.updateFiles!({ ...files, '../up': '1' })).rejects.toThrowCode('REFERENCE_INVALID')
    } else if (call === 'exit') {
      current.program.child.stdin?.end()
    } else {
      await secrets.release(taskId)
      tasks.delete(taskId)
    }
    if (current !== undefined && (call === 'exit' || call === 'release')) {
      await current.program.exited
      running.delete(taskId)
      await expect(current.program.updateFiles!(files)).rejects.toThrowCode('TASK_WITHDRAWN')
    }

    for (const { program, files: given } of running.values())
      expect(await filesSeenBy(program)).toBe(['files:', Object.values(given).join('')].join(' ').trim())
    const expected = [...running.values()].flatMap(({ files: given }) => Object.values(given)).toSorted()
    await vi.waitFor(() => expect(valuesOn(tmpfs)).toEqual(expected), { timeout: 30_000 })
  }
  worker.stop.abort()
  expect([await worker.ended, worker.errors, valuesOn(tmpfs)]).toEqual(['stopped', [], []])
}

it('a program reads only its own last files, which end with it, under random updates, exits and releases', {
  ...requires('tmpfs', 'namespaces'),
  timeout: RUNS * 90_000,
}, async () => {
  await fc.assert(fc.property(fc.array(steps, { minLength: 20, maxLength: 20 }), runSteps), {
    seed: SEED,
    numRuns: RUNS,
    endOnFailure: true,
  })
})
