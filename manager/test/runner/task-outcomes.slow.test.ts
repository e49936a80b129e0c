import { describe, expect, it } from 'vitest'
import { breakWrapper } from '../../../test/support/broken-wrapper.ts'
import { requires } from '../../../test/support/probes.ts'
import { startIsolatingWorker } from './isolating-worker.ts'

describe('the outcome of a program on the ready-made worker', requires('tmpfs', 'namespaces'), () => {
  it.each([
    ['exit 0', 0, ''],
    ['exit 32', 32, 'exit code 32'],
    ['exit 137', 137, 'exit code 137'],
    ['kill -INT $$', 130, 'exit code 130 when its worker was stopped'],
    ['kill -TERM $$', 143, 'exit code 143 when its worker was stopped'],
  ])('after "%s" just before the stop is %i, with the error "%s"', async (script, exitCode, error) => {
    const { run, hooks, announced, stopTasks } = await startIsolatingWorker()
    hooks.onWipe = async () => announced.some(({ event }) => event === 'task-started') && (await stopTasks())
    expect(await run(script)).toMatchObject({ exitCode, error })
  })

  it('is its own failure after a foreign signal, if the worker runs on', async () => {
    const { run } = await startIsolatingWorker()
    expect(await run('kill $$')).toMatchObject({ state: 'failed', error: 'exit code 143' })
  })

  it('has no exit code if a wrapper has failed before the program', async () => {
    const { run } = await startIsolatingWorker()
    breakWrapper(122)
    const { state, exitCode, error } = await run('true')
    expect([state, exitCode, error.split(':')[0]]).toEqual(['failed', null, 'ISOLATION_UNAVAILABLE'])
  })
})
