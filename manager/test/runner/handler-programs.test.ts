import { expect, it } from 'vitest'
import { READY } from '../../../blocks/worker/src/isolation/isolation-script.ts'
import { requires } from '../../../test/support/probes.ts'
import { createProgramRunner } from '../../packages/runner/src/programs/handler-programs.ts'

it("starts a function's program with the pipe whose loss ends an orphan", requires('Linux'), async () => {
  const args = ['-c', `[ -S "/proc/$$/fd/$${READY}" ] && echo watched`]
  const plan = { level: 'namespace', command: '/bin/sh', args, env: {}, cwd: '/', secretsDirectory: '/' } as const
  const { signal } = new AbortController()
  const homeRequest = { share: [], isEphemeral: false, startsInHome: false }
  const runner = createProgramRunner(() => ({ ...plan, closedView: null, homeOwner: null, homeRequest }), {
    secrets: { versions: () => new Map() },
    tracked: { started: () => undefined },
    printer: { take: () => undefined },
    placeFiles: async () => undefined,
    onRefused: () => undefined,
    stop: signal,
    over: signal,
  })
  expect(await runner.spawn('job')).toMatchObject({ code: 0, stdout: 'watched\n' })
})
