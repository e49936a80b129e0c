import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { copyData } from '../../../test/support/copy-data.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { openRunCluster, sh } from '../cluster/support/run-support.ts'

const SHOW = 'cat "$LEASTWISE_SECRETS_DIR/pay"'
const KEEP_SHOWING = sh(`while :; do ${SHOW}; sleep 0.2; done`)

async function openSealedCluster() {
  const { run, manager, root } = await openRunCluster()
  const [trust, data] = [join(root, 'trust'), ['--data', join(root, 'manager')]]
  const seal = async (value: string): Promise<void> => {
    expect(await operate(['secret', 'seal', 'pay', '--trust', trust, ...data], value)).toMatchObject({ code: 0 })
  }
  await operate(['trust', 'init', trust, '--zone', 'api', ...data])
  await seal('heron')
  await manager.secrets.grant('pay', { zone: 'api' })
  return {
    root,
    seal,
    run: (...args: string[]) => run('--reader-key-file', join(trust, 'api.reader.key'), '--secret', 'pay', ...args),
    /** Copies the present signatures, and returns the flag for that copy. */
    copySource: (name: string): string[] => {
      copyData(join(trust, 'public'), join(root, name))
      return ['--trust-source', join(root, name)]
    },
  }
}

describe('several leastwise run of one node', { timeout: 120_000 }, () => {
  it('may have different trust sources, and the newest signatures count', async () => {
    const { run, seal, copySource } = await openSealedCluster()
    const service = run(...copySource('first'), ...KEEP_SHOWING)
    await service.printed(/heron/)
    await seal('egret')
    await service.printed(/SEALED_VALUE_REFUSED/)
    expect(await run(...copySource('second'), ...sh(SHOW)).ended).toMatchObject({ code: 0, stdout: 'egret' })
    await service.printed(/egret/)
  })

  it('do not depend on the source of a process that has ended', async () => {
    const { root, run, seal, copySource } = await openSealedCluster()
    const first = run(...copySource('first'), ...KEEP_SHOWING)
    await first.printed(/heron/)
    const service = run(...KEEP_SHOWING)
    await service.printed(/heron/)
    first.child.kill()
    await first.ended
    rmSync(join(root, 'first'), { recursive: true })
    await seal('egret')
    await service.printed(/egret/)
    expect(await run(...copySource('second'), ...sh(SHOW)).ended).toMatchObject({ code: 0, stdout: 'egret' })
  })
})
