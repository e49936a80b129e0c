// A setup file: notes the checks that fire in each test, for the reporter in `tools/mutation/pins-records.mjs`.
import { afterAll, afterEach, beforeEach } from 'vitest'
import { onCheck } from './switch.ts'

const outsideTests = new Set<string>()
const running = new Map<object, Set<string>>()

onCheck((id) => {
  if (running.size === 0) outsideTests.add(id)
  for (const fired of running.values()) fired.add(id)
  return true
})

beforeEach(({ task }) => void running.set(task, new Set()))

afterEach(({ task }) => {
  Object.assign(task.meta, { firedChecks: [...(running.get(task) ?? [])] })
  running.delete(task)
})

// Vitest reads the fixtures of a hook from its first parameter, which must be a pattern.
afterAll(({}, file) => void Object.assign(file.meta, { firedChecks: [...outsideTests] }))
