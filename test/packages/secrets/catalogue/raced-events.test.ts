import { assignmentsOf, secretCatalogue } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { createSecret, driveCatalogue, grantTask } from './catalogue-driver.ts'

const { initial, decide, evolve } = secretCatalogue

it('the later of two stored grants of a task replaces the earlier one, as in a snapshot', () => {
  const { run, state } = driveCatalogue()
  run(createSecret('s1', 'db'))
  const raced = ['a', 'b'].flatMap((nodeId) => decide(state(), grantTask('job', nodeId, 's1'))).reduce(evolve, state())
  expect(['a', 'b'].map((nodeId) => assignmentsOf(raced, nodeId).secrets.length)).toEqual([0, 1])
})

it('a host may store only its grants, and create the secrets again at each start', () => {
  const { run } = driveCatalogue()
  run(createSecret('s1', 'db'))
  const replayed = run(grantTask('job', 'a', 's1')).reduce(evolve, initial)
  const restarted = decide(replayed, createSecret('s1', 'db')).reduce(evolve, replayed)
  expect(assignmentsOf(restarted, 'a').secrets).toHaveLength(1)
})
