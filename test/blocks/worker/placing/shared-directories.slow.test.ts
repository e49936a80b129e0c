import { chmodSync, chownSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { freshRoot } from '../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { asOrdinaryUser, canDropUser } from '../as-ordinary-user.ts'

const NOBODY = 65534

it.runIf(canDropUser())(
  'a task without root has only its own read-only secret, with any white space in its cwd, and with a share above the secrets',
  requires('root', 'user namespaces'),
  () => {
    const [above, base] = [freshRoot(), tempDir()]
    const folders = ['a \t#\\b', 'a\u3000b', 'a\u00a0\u2028\ufeffb'].map((name) => join(base, name))
    chmodSync(base, 0o755)
    for (const path of [above, ...folders]) {
      mkdirSync(path, 0o700)
      chownSync(path, NOBODY, NOBODY)
    }
    const places = [{ share: [above] }, ...folders.map((cwd) => ({ cwd, share: [] }))]
    const outputs = asOrdinaryUser(`
      import { text } from 'node:stream/consumers'
      const { signal } = new AbortController()
      const mount = edge.chooseTmpfs({ name: 'worker', directory: '${above}/secrets' })
      const reader = { read: async (id) => core.Secret.copyOf(Buffer.from(id)) }
      for (const id of ['own', 'other'])
        await core.deliver(mount, core.planDelivery(id, [{ secretId: id, target: 'key', uid: null, gid: null, mode: 0o400 }], null), reader, { signal })
      const capabilities = { ...(await edge.probeIsolation(mount, { signal })), runSecrets: false }
      const args = ['-c', 'cd "$LEASTWISE_SECRETS_DIR"; chmod u+w key && echo writable; cat key ../other/key']
      const outputs = []
      for (const place of ${JSON.stringify(places)}) {
        const request = { deliveryRoot: mount.root, taskId: 'own', command: '/bin/sh', args, env: {}, ...place }
        const task = await edge.startTask(edge.planIsolation(capabilities, request), { stdio: ['ignore', 'pipe', 'ignore'] })
        outputs.push(await text(task.child.stdout))
      }
      console.log(JSON.stringify(outputs))`)
    expect(outputs).toEqual(places.map(() => 'own'))
  },
)
