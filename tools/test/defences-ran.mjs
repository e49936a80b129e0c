// Fails a run in which a test file lacks a test that a file `defences.json` lists for it. A test that a filter or a
// condition skips is still there. `test/docs/defence-tests.ts` finds the tests that can never run.
import { existsSync, readFileSync } from 'node:fs'

/** The placeholders of `it.each`, such as `%s` and `$name`. */
const PLACEHOLDER = /%[a-z#$%]|\$[\w.]+/i

const escape = (text) => text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')
const patternOf = (title) => new RegExp(title.split(PLACEHOLDER).map(escape).join('.*'), 's')

const LISTS = ['test/docs/defences.json', 'manager/test/docs/defences.json']
  .map((path) => new URL(`../../${path}`, import.meta.url))
  .filter((list) => existsSync(list))

export default class DefencesRan {
  constructor({ lists = LISTS } = {}) {
    this.defences = lists.flatMap((list) => Object.values(JSON.parse(readFileSync(list, 'utf8'))).flat())
  }

  onTestRunEnd(modules, _errors, reason) {
    // A run that has failed or was interrupted may not have collected its tests.
    if (reason !== 'passed') return
    for (const { relativeModuleId: file, children } of modules)
      for (const { defence, tests } of this.defences)
        for (const title of tests[file] ?? []) {
          const pattern = patternOf(title)
          if ([...children.allTests()].some(({ name }) => pattern.test(name))) continue
          console.error(`defences: "${defence}" is not proven, because ${file} has run no test "${title}"`)
          process.exitCode = 1
        }
  }
}
