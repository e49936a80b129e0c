// The records of `npm run test:mutation`: for each test file, the checks that its tests make fire, and the verdicts of its trials.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'

export const ROOT = join(import.meta.dirname, '../..')
export const RECORDS = join(ROOT, '.leastwise', 'pins', 'records')

export function writeRecord(record) {
  mkdirSync(RECORDS, { recursive: true })
  writeFileSync(join(RECORDS, `${encodeURIComponent(record.file)}.json`), JSON.stringify(record))
}

export const readRecords = () =>
  (existsSync(RECORDS) ? readdirSync(RECORDS) : [])
    .map((name) => JSON.parse(readFileSync(join(RECORDS, name), 'utf8')))
    .filter(({ file }) => existsSync(join(ROOT, file)))

/** The first file of a process also loads the packages, which a trial need not do again. */
const MAX_LOADING_MS = 500

/** A reporter of Vitest. `test/pins/record.ts` puts the fired checks into the metadata of each test and each file. */
export class RecordFiredChecks {
  onTestModuleEnd(module) {
    const { firedChecks } = module.meta()
    if (firedChecks === undefined) return
    const tests = [...module.children.allTests('passed')].map((test) => ({
      name: test.fullName,
      ms: test.diagnostic().duration,
      fired: test.meta().firedChecks ?? [],
    }))
    const { collectDuration, duration } = module.diagnostic()
    const ms = duration + Math.min(collectDuration, MAX_LOADING_MS)
    writeRecord({
      file: relative(ROOT, module.moduleId),
      ms,
      setupMs: Math.max(0, ms - tests.reduce((sum, test) => sum + test.ms, 0)),
      firedOutsideTests: module.ok() ? firedChecks : [],
      tests: tests.filter(({ fired }) => fired.length > 0),
      verdicts: {},
    })
  }
}
