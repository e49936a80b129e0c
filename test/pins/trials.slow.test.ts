import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const recordOf = (name: string, fired: Record<string, string>, firedOutsideTests: string[] = []): object => ({
  file: `test/pins/fixtures/${name}.ts`,
  ms: 1,
  setupMs: 1,
  firedOutsideTests,
  tests: Object.entries(fired).map(([test, check]) => ({ name: test, ms: 1, fired: [check] })),
  verdicts: {},
})

it('a trial of `npm run test:mutation` counts only a test that fails with the check off, and passes with it on', async () => {
  const door = {
    asserts: 'asserted',
    'asserts nothing': 'ignored',
    'meets two walls': 'first wall',
    'needs a former test': 'dependent',
    'ends its process': 'fatal',
  }
  const records = [recordOf('door', door, ['in a hook']), recordOf('broken', { 'always fails': 'failing' })]
  const program = `
    import { runTrials } from ${JSON.stringify(new URL('../../tools/mutation/pins-trials.mjs', import.meta.url))}
    const records = ${JSON.stringify(records)}
    await runTrials(${JSON.stringify([...Object.values(door), 'in a hook', 'failing', 'never fired'])}, records, () => {})
    console.log(JSON.stringify(Object.assign({}, ...records.map(({ verdicts }) => verdicts))))
    process.exit(0)`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
  expect(JSON.parse(stdout.trim().split('\n').at(-1)!)).toEqual({
    asserted: 'noticed',
    dependent: 'noticed',
    fatal: 'noticed',
    'in a hook': 'noticed',
    ignored: 'unnoticed',
    'first wall': 'unnoticed',
    failing: 'unnoticed',
  })
})
