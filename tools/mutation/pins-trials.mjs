// Runs the trials of `npm run test:mutation`. Each trial is a generated test file, so one process loads the packages for many.
import { createWriteStream, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { startVitest } from 'vitest/node'
import { ROOT } from './pins-records.mjs'

const OUTPUT = join(ROOT, '.leastwise', 'pins')
/** A trial counts as endless after this time, and ten times the recorded time of its tests. */
const HANG_MS = 120_000

/** `test/` mirrors the sources. A test in the check's own folder is more likely to notice it, so it may cost more. */
const OWN_FOLDER_FACTOR = 5

function costOf({ check, record, ms }) {
  const [source] = check.split(' ')
  const folder = posix.dirname(source.replace('/src/', '/'))
  return record.file.includes(`/${folder}/`) ? ms / OWN_FOLDER_FACTOR : ms
}

/** The trials of a check that are still to do, the cheapest first. */
function trialsOf(check, records) {
  return records
    .flatMap((record) => {
      const verdict = record.verdicts[check]
      const firing = record.tests.filter(({ fired }) => fired.includes(check))
      const whole = { check, record, tests: null, ms: record.ms }
      // A test may need the tests before it.
      if (verdict !== undefined) return verdict === 'unclear' ? [whole] : []
      if (record.firedOutsideTests.includes(check)) return [whole]
      if (firing.length === 0) return []
      const ms = firing.reduce((sum, test) => sum + test.ms, record.setupMs)
      return [{ check, record, tests: firing.map(({ name }) => name), ms }]
    })
    .sort((one, other) => costOf(one) - costOf(other))
}

function writeTrial({ check, record, tests }, number, folder) {
  const result = join(folder, `${number}.json`)
  const [off, on] = ['off', 'on'].map((copy) => JSON.stringify(`${join(ROOT, record.file)}?${copy}=${number}`))
  writeFileSync(
    join(folder, `${number}.test.ts`),
    `import { runTrial } from '../../../test/pins/trial.ts'
    runTrial(${JSON.stringify({ check, tests, result })}, (copy) => (copy === 'off' ? import(${off}) : import(${on})))`,
  )
  return result
}

function readResult(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return null
  }
}

/** The process of a trial may have crashed long ago, and another program may have its number. */
function isOwnChild(pid) {
  try {
    return readFileSync(`/proc/${pid}/status`, 'utf8').includes(`\nPPid:\t${process.pid}\n`)
  } catch {
    return false
  }
}

async function runRound(trials, folder, onChange) {
  const open = new Set(trials.map((trial, number) => ({ ...trial, result: writeTrial(trial, number, folder) })))

  function keepVerdict({ check, record, tests }, verdict) {
    record.verdicts[check] = verdict === 'unclear' && tests === null ? 'unnoticed' : verdict
    onChange(record)
  }

  function watch() {
    for (const trial of open) {
      const result = readResult(trial.result)
      if (result === null) continue
      trial.start ??= Date.now()
      if (['noticed', 'unnoticed', 'unclear'].includes(result.state)) {
        keepVerdict(trial, result.state)
        open.delete(trial)
      } else if (!trial.isEnded && Date.now() - trial.start > HANG_MS + 10 * trial.ms) {
        trial.isEnded = true
        if (isOwnChild(result.pid)) process.kill(result.pid, 'SIGKILL')
      }
    }
  }

  const watcher = setInterval(watch, 1000)
  const log = createWriteStream(join(OUTPUT, 'trials.log'))
  const options = { root: ROOT, dir: folder, config: 'tools/mutation/vitest.pins.config.ts', watch: false }
  await (await startVitest('test', [], options, {}, { stdout: log, stderr: log })).close()
  clearInterval(watcher)
  watch()
  // The next round repeats a trial that has not started.
  const cut = [...open].filter(({ start }) => start !== undefined)
  if (open.size - cut.length === trials.length) throw new Error('no trial has started; see .leastwise/pins/trials.log')
  // These have ended their process, or never ended. That is a failure of the test if the check was off and had fired.
  for (const trial of cut) keepVerdict(trial, readResult(trial.result)?.state === 'fired' ? 'noticed' : 'unclear')
}

export const isNoticed = (check, records) => records.some(({ verdicts }) => verdicts[check] === 'noticed')

/**
 * Tries each check until a test notices it, or no test is left. Each round tries twice as many files as the last.
 * The verdicts go into the records, and `onChange` gets each changed record.
 */
export async function runTrials(checks, records, onChange) {
  mkdirSync(OUTPUT, { recursive: true })
  for (let files = 1; ; files *= 2) {
    const open = checks.filter((check) => !isNoticed(check, records))
    const trials = open.flatMap((check) => trialsOf(check, records).slice(0, files))
    if (trials.length === 0) return
    console.log(`pins: ${trials.length} trials of ${new Set(trials.map(({ check }) => check)).size} checks`)
    const folder = mkdtempSync(join(OUTPUT, 'trials-'))
    await runRound(trials, folder, onChange).finally(() => rmSync(folder, { recursive: true }))
  }
}
