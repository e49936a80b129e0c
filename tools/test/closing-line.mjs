// Ends a test run with one plain line of counts, so that people and CI read the same number. The line names what the
// probes of `test/support/probes.ts` have missed, and how many tests need it.
//
// With `ALLOWED_MISSING=root,mount`, the run fails if anything else is missing. `none` allows nothing.
export default class ClosingLine {
  onTestRunEnd(modules, unhandledErrors) {
    const count = { passed: 0, failed: unhandledErrors.length, skipped: 0, pending: 0 }
    const missing = new Map()
    for (const module of modules) {
      // An import or a hook has failed.
      if (module.state() === 'failed' && [...module.children.allTests('failed')].length === 0) count.failed += 1
      for (const test of module.children.allTests()) {
        count[test.result().state] += 1
        for (const need of test.meta().missing ?? []) missing.set(need, (missing.get(need) ?? 0) + 1)
      }
    }
    const allowed = process.env.ALLOWED_MISSING?.split(',')
    const required = [...missing.keys()].filter((need) => allowed?.includes(need) === false)
    if (required.length > 0) {
      console.error(`\n FAIL  this run must not skip the tests that need ${required.join(', ')}`)
      process.exitCode = 1
    }
    const needs = [...missing].sort(([, a], [, b]) => b - a).map(([need, tests]) => `${need} (${tests})`)
    const counts = `${count.passed} passed, ${count.failed} failed, ${count.skipped + count.pending} skipped`
    console.log(`\ntests: ${counts}${needs.length === 0 ? '' : `; missing here: ${needs.join(', ')}`}`)
  }
}
