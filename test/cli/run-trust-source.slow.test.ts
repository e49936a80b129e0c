import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { operate } from '../cluster/support/operator-command.ts'
import { openRunCluster, sh } from '../cluster/support/run-support.ts'

const SHOW = 'cat "$LEASTWISE_SECRETS_DIR/pay"'
const KEEP_SHOWING = sh(`while :; do ${SHOW}; sleep 0.2; done`)

describe('a leastwise run without --trust-source', { timeout: 120_000 }, () => {
  it('uses the source of the running one, keeps it at a takeover, and stops no program that has a source', async () => {
    const { run, manager, root } = await openRunCluster()
    const [trust, data] = [join(root, 'trust'), ['--data', join(root, 'manager')]]
    const seal = async (value: string): Promise<void> => {
      expect(await operate(['secret', 'seal', 'pay', '--trust', trust, ...data], value)).toMatchObject({ code: 0 })
    }
    await operate(['trust', 'init', trust, '--zone', 'api', ...data])
    await seal('heron')
    await manager.secrets.grant('pay', { zone: 'api' })
    const without = ['--reader-key-file', join(trust, 'api.reader.key'), '--secret', 'pay']
    const withSource = [...without, '--trust-source', join(trust, 'public')]
    const start = async (flags: readonly string[], value: RegExp) => {
      const started = run(...flags, ...KEEP_SHOWING)
      await started.printed(value)
      return started
    }
    const stop = async ({ child, ended }: ReturnType<typeof run>): Promise<void> => {
      child.kill()
      await ended
    }

    const service = await start(withSource, /heron/)
    const job = await start(without, /heron/)
    await stop(service)
    await seal('egret')
    await job.printed(/egret/)
    const restarted = await start(withSource, /egret/)

    // While the service is suspended, a new job takes the node before the service can.
    restarted.child.kill('SIGSTOP')
    await stop(job)
    const next = await start(without, /egret/)
    restarted.child.kill('SIGCONT')
    await restarted.printed(/gets no changes until that one ends/)
    await stop(next)
    await seal('crane')
    await restarted.printed(/crane/)
  })
})
