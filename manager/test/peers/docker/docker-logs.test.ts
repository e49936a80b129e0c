import type { Task, TaskOutput, TaskState } from 'leastwise/swarm'
import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { createSegment } from '../../../../test/peers/support/netns.ts'
import { until } from '../../../../test/peers/support/until.ts'
import { startDockerd } from '../support/dockerd.ts'
import { swarmJoin, swarmOf } from '../support/engine-swarm.ts'
import { importImage } from '../support/import-image.ts'
import { startProbeManager } from '../support/probe-manager.ts'

const IMAGE = 'shell'

const shellTask = (id: string, nodeId: string, script: string): Task => ({
  ...{ id, nodeId, serviceId: 'service', serviceName: 'service', slot: 1 },
  container: {
    ...{ image: `${IMAGE}:latest`, labels: {}, command: ['/bin/sh', '-c', script], args: [], hostname: '', env: [] },
    ...{ dir: '', user: '', stopGraceMs: 1000, secrets: [] },
  },
  ...{ state: 'assigned', desiredState: 'running', networks: [{ id: 'host', name: 'host', driver: 'host' }] },
})

const textsOf = (outputs: readonly TaskOutput[], stream: TaskOutput['stream']): string =>
  outputs.flatMap((output) => (output.stream === stream ? [Buffer.from(output.data).toString()] : [])).join('')

describePeer(
  'what tasks print on a stock Docker engine',
  needs('root', 'dockerd', 'docker', 'ip', 'nsenter', 'setpriv'),
  () => {
    it('is read by our manager, both streams apart, while a task runs and when it has ended', async () => {
      using segment = createSegment(['manager', 'engine'])
      await using probe = await startProbeManager(segment.at('manager'))
      await using engine = await startDockerd(segment.at('engine'))
      await importImage(engine, IMAGE, { programs: ['/bin/sh', '/bin/sleep'] })
      expect(await swarmJoin(engine, probe.workerToken, probe.address)).toMatchObject({ code: 0 })
      const { nodeId } = await swarmOf(engine)
      const tasks = [
        shellTask('ended', nodeId, 'echo out; echo err >&2; echo last'),
        shellTask('running', nodeId, 'n=0; while sleep 0.1; do n=$((n+1)); echo line $n; done'),
      ]
      probe.manager.work.set([
        ...probe.manager.work.get(),
        {
          ...{ kind: 'incremental', appliesTo: '1', resultsIn: '2' },
          changes: tasks.map((task) => ({ action: 'update', item: { kind: 'task', task } })),
        },
      ])
      const reached = async (taskId: string, state: TaskState): Promise<true> =>
        await until(`${taskId} is ${state}`, 30_000, () => {
          const failure = probe.manager.statuses.find((status) => status.error !== '')
          if (failure !== undefined) throw new Error(failure.error)
          return probe.manager.statuses.some((status) => status.taskId === taskId && status.state === state) || null
        })
      await reached('ended', 'complete')
      await reached('running', 'running')
      const signal = AbortSignal.timeout(30_000)

      const all: TaskOutput[] = []
      for await (const output of probe.logs.read({ nodeId, taskId: 'ended' }, { signal })) all.push(output)
      expect(textsOf(all, 'stdout')).toBe('out\nlast\n')
      expect(textsOf(all, 'stderr')).toBe('err\n')
      expect(Math.abs(Date.now() - (all[0]?.at ?? 0))).toBeLessThan(60_000)

      const followed: TaskOutput[] = []
      for await (const output of probe.logs.read({ nodeId, taskId: 'running' }, { signal, follow: true }))
        if (followed.push(output) === 20) break
      expect(textsOf(followed, 'stdout')).toBe(Array.from({ length: 20 }, (_, at) => `line ${at + 1}\n`).join(''))
      expect(await swarmOf(engine)).toMatchObject({ state: 'active' })
      expect(probe.registrations()).toBe(1)
    })
  },
)
