// MongoDB takes each certificate with the OU of its own for a member, and all services of a worker have the same OU.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { filesOf, openReplica, openWorker, serviceOf } from '../../blocks/machine/services/support.ts'
import { describePeer, needs } from '../support/needs.ts'
import { useProject } from '../support/store-project.ts'
import { startServer } from '../support/store-servers.ts'

interface Client {
  readonly connect: () => Promise<Client>
  readonly db: (name: string) => { readonly command: (command: object) => Promise<unknown> }
  readonly close: () => Promise<void>
}

const GUIDE = readFileSync(join(import.meta.dirname, '../../../docs/guides/services.md'), 'utf8')

describePeer('a service at MongoDB', needs('mongod'), () => {
  const { load } = useProject(['mongodb@8.0.0'])

  it('is no member with the flags of the guide, and has only the rights of its own user', async () => {
    const { MongoClient } = load('mongodb') as { readonly MongoClient: new (url: string, options: object) => Client }
    const replica = await openReplica()
    const worker = await openWorker(replica)
    const [mongoTask, blogTask] = [await worker.start('mongo'), await worker.start('blog')]
    const [pair, roots] = [join(mongoTask.directory, 'service.pem'), join(mongoTask.directory, 'service-ca.pem')]
    const tlsFlags = ['--tlsMode', 'requireTLS', '--tlsCertificateKeyFile', pair, '--tlsCAFile', roots]
    const memberFlags = /`(--clusterAuthMode [^`]+)`/.exec(GUIDE)![1]!.split(' ')
    const { url, close } = await startServer('mongod', '--auth', ...tlsFlags, ...memberFlags)
    onTestFinished(close)
    const login = { tls: true, ca: filesOf(mongoTask).ca, servername: 'mongo', authMechanism: 'MONGODB-X509' } as const
    const logIn = async (task: typeof blogTask): Promise<Client> => {
      const client = new MongoClient(url, (await serviceOf(task)).tls(login))
      onTestFinished(async () => await client.close())
      return await client.connect()
    }
    await expect(logIn(blogTask)).rejects.toMatchObject({ name: 'MongoServerError' })

    const member = await logIn(mongoTask)
    const user = { createUser: `CN=blog,OU=${worker.nodeId},L=pay`, roles: [{ role: 'readWrite', db: 'blog' }] }
    await member.db('$external').command(user)
    const blog = await logIn(blogTask)
    await blog.db('blog').command({ insert: 'posts', documents: [{}] })
    await expect(blog.db('billing').command({ insert: 'invoices', documents: [{}] })).rejects.toThrow('not authorized')
  })
})
