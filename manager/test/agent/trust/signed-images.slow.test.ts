import { readFileSync } from 'node:fs'
import type { ContainerSpec } from 'leastwise/swarm'
import type { Rule } from 'leastwise/trust'
import { describe, expect, it } from 'vitest'
import { manifestOf, sha256Of, startRegistry } from '../../../../test/support/image-registry.ts'
import { TEMPLATES_LABEL } from '../../../packages/contract/src/labels.ts'
import { openSignedWork, secretFile, wireTask } from '../../cluster/support/signed-work-support.ts'

const [TEN, ELEVEN] = [manifestOf(10), manifestOf(11)]
const secrets = [secretFile('password', 'root-password')]

const cosign = JSON.parse(
  readFileSync(new URL('../../../../test/vectors/trust/cosign.json', import.meta.url), 'utf8'),
) as {
  readonly manifests: Readonly<Record<string, string>>
  readonly blobs: Readonly<Record<string, string>>
  readonly keys: { readonly p256: string }
}

async function signMariadb() {
  const [registry, signed] = [await startRegistry({ 10: TEN, 11: ELEVEN }), await openSignedWork()]
  const name = `${registry.host}/mariadb`
  const work = { image: `${name}:10`, secrets: { 'root-password': 'password' } }
  await signed.publisher.sign({ mysql: work })
  const ask = async (image: string, change: Partial<ContainerSpec> = {}): Promise<string> =>
    await signed.outcome(wireTask({ image, secrets, ...change }))
  return { ...signed, registry, name, work, ask, ten: `${name}@sha256:${sha256Of(TEN)}` }
}

describe('images signed by operators', () => {
  it('a task with a signed image tag is admitted with the digest that the tag had at signing time', async () => {
    const { ask, name, ten, registry, outcome } = await signMariadb()
    for (const image of [`${name}:10`, ten, `${name}:10@sha256:${sha256Of(TEN)}`]) expect(await ask(image)).toBe(ten)
    registry.requests.length = 0
    const digests = [`${name}:10@sha256:${sha256Of(ELEVEN)}`, `${name}-other@sha256:${sha256Of(TEN)}`]
    for (const image of [`${name}:11`, name, ...digests, `mysql@sha256:${sha256Of(TEN)}`, 'no image'])
      expect(await ask(image)).toMatch(/^NOT_SIGNED: the operators have not signed this image/)
    expect(await ask(`${name}:10`, { command: ['sh'] })).toContain('NOT_SIGNED')
    expect(await ask(`${name}:10`, { secrets: [] })).toContain('FIELD_DIFFERS')
    expect(await outcome(wireTask({ image: `${name}:10`, secrets }, { serviceId: 'of-docker' }))).toContain(
      'NOT_SIGNED',
    )
    expect(registry.requests).toEqual([])
  })

  it('a signed image tag is refused if the tag now points to another digest, until the new digest is signed', async () => {
    const { ask, name, ten, registry, publisher, work } = await signMariadb()
    registry.manifests.set('10', ELEVEN)
    expect(await ask(`${name}:10`)).toMatch(
      /^TAG_MOVED: .*trust sign DIR NAME --image \S+:10 --secret source=password,/,
    )
    expect(await ask(ten)).toBe(ten)
    await publisher.sign({ newer: work })
    expect(await ask(`${name}:10`)).toBe(`${name}@sha256:${sha256Of(ELEVEN)}`)
  })

  it('while the registry is down, a task with a signed image is admitted with the signed digest', async () => {
    const { ask, name, ten, registry, publisher, work } = await signMariadb()
    await expect(publisher.sign({ other: { image: `${name}:12` } })).rejects.toMatchObject({ code: 'NAME_INVALID' })
    registry.state.isDown = true
    expect(await ask(`${name}:10`)).toBe(ten)
    await expect(publisher.sign({ other: work })).rejects.toMatchObject({ code: 'SOURCE_UNREACHABLE' })
  })

  it('the policy rule for an image applies regardless of the name under which the image was signed', async () => {
    const { ask, name, ten, publisher, work } = await signMariadb()
    await publisher.delegate('audit', ['mysql'])
    await publisher.setPolicy({
      rules: [{ names: [`${name}:*`], signers: ['targets', 'audit'] }, { signers: ['targets'] }],
    })
    for (const image of [`${name}:10`, ten]) expect(await ask(image)).toContain('SIGNERS_MISSING')
    expect(await ask(`${name}:10`)).toContain(
      'missing signers: audit; to sign it: leastwise trust sign DIR NAME --role=audit ',
    )
    await publisher.sign({ mysql: work }, 'audit')
    expect(await ask(`${name}:10`)).toBe(ten)
  })

  it("the error for a refused task suggests no signing command if the policy rule's zones or permissions forbid the task", async () => {
    const { ask, name, publisher } = await signMariadb()
    await publisher.setPolicy({ rules: [{ signers: ['targets'], zones: ['db'] }] })
    expect(await ask(`${name}:10`)).toBe('OTHER_ZONE: its signature or the policy allows it in certain zones only')
    await publisher.setPolicy({ rules: [{ signers: ['targets'], may: { secrets: ['other'] } }] })
    expect(await ask(`${name}:10`)).toMatch(/^NOT_PERMITTED: .*rule has to permit it, in "may"$/)
  })

  it('signing an image tag again with a new digest causes a warning, and the check of a running container then advises a restart', async () => {
    const [registry, warnings] = [await startRegistry({ 10: TEN }), [] as string[]]
    const { publisher, admission } = await openSignedWork(undefined, { onWarning: (one) => void warnings.push(one) })
    const image = `${registry.host}/mariadb:10`
    await publisher.sign({ mysql: { image } })
    const running = await admission(wireTask({ image }))
    registry.manifests.set('10', ELEVEN)
    await publisher.sign({ mysql: { image } })
    expect(warnings).toEqual([expect.stringContaining(`the new digest of mysql replaces sha256:${sha256Of(TEN)}`)])
    await expect(running.checkRenewal()).rejects.toThrow(/signed with another digest, so restart it$/)
    await publisher.sign({ mysql: null })
    await expect(running.checkRenewal()).rejects.toThrow('sign it again')
  })

  it('a manager cannot pass off another signed image as the image of a service', async () => {
    const [registry, { publisher, admission }] = [await startRegistry({ 10: TEN, 11: ELEVEN }), await openSignedWork()]
    const [ten = '', eleven = '', tool = ''] = ['db:10', 'db:11', 'tool:10'].map((name) => `${registry.host}/${name}`)
    const rescue = { image: ten, command: ['--skip-grant-tables'] }
    await publisher.sign({ mysql: { image: ten }, next: { image: eleven }, tool: { image: tool }, rescue })
    const verdictsFor = async (serviceName: string): Promise<readonly boolean[]> =>
      await Promise.all(
        [{ image: ten }, { image: eleven }, { image: tool }, rescue].map(
          async (work) => await (await admission(wireTask(work, { serviceName }))).isImageOfService(),
        ),
      )
    expect(await verdictsFor('mysql')).toEqual([true, true, false, false])
    expect(await verdictsFor('unmentioned')).toEqual([true, true, true, true])
    await publisher.sign({ mysql: null, strict: { image: ten, service: 'mysql' } })
    expect(await verdictsFor('mysql')).toEqual([true, false, false, false])
  })

  it('a signed image tag is resolved to a digest with the credentials for its registry', async () => {
    const registry = await startRegistry({ 10: TEN })
    registry.state.login = 'ci:secret'
    const credentials = { username: 'ci', password: 'secret' }
    const { publisher, outcome } = await openSignedWork(async () => await Promise.resolve(credentials), {
      credentials: { ...credentials, host: registry.host },
    })
    const image = `${registry.host}/mariadb:10`
    await publisher.sign({ mysql: { image } })
    registry.manifests.set('10', ELEVEN)
    expect(await outcome(wireTask({ image }))).toContain('TAG_MOVED')
  })
})

describe('images signed with cosign', () => {
  const { p256 } = cosign.keys
  const digest = sha256Of(cosign.manifests['text']!)

  it("a task with a cosign-signed image gets its policy rule's permissions, but no new secret values after the signature is deleted", async () => {
    const registry = await startRegistry(cosign.manifests, cosign.blobs)
    const { publisher, outcome, admission } = await openSignedWork()
    const name = `${registry.host}/shop/app`
    await publisher.setPolicy({ rules: [{ names: [name], signers: [p256], may: { secrets: ['*password'] } }] })
    const task = wireTask({ image: `${name}:text`, secrets })
    const admitted = await admission(task)
    expect(admitted.image).toBe(`${name}@sha256:${digest}`)
    expect(await outcome(wireTask({ image: `${name}:unsigned` }))).toContain('NOT_SIGNED')
    const labels = { [TEMPLATES_LABEL]: '{"password":["exit 7"]}' }
    expect(await outcome(wireTask({ image: `${name}:text`, labels }))).toContain('(templates: password)')

    await expect(admission(task, AbortSignal.abort())).rejects.toMatchObject({ code: 'SOURCE_UNREACHABLE' })

    registry.state.isDown = true
    await admitted.checkRenewal()
    await expect(admission(task)).rejects.toMatchObject({ code: 'SOURCE_UNREACHABLE' })
    registry.state.isDown = false
    registry.manifests.delete(`sha256-${digest}.sig`)
    await expect(admitted.checkRenewal()).rejects.toMatchObject({ code: 'TASK_UNTRUSTED' })
  })

  it("if a policy rule lists a cosign key and TUF roles, the roles' signatures decide the allowed secrets, and the key replaces no role", async () => {
    const registry = await startRegistry(cosign.manifests, cosign.blobs)
    const { publisher, outcome } = await openSignedWork()
    const name = `${registry.host}/shop/app`
    const image = `${name}:text`
    const setRule = async (rule: Rule) =>
      await publisher.setPolicy({ rules: [{ names: [name], ...rule }, { signers: ['targets'] }] })
    await setRule({ signers: [p256, 'targets'] })
    await publisher.sign({ app: { image, secrets: { 'root-password': 'password' } } })
    expect(await outcome(wireTask({ image, secrets }))).toBe(`${name}@sha256:${digest}`)
    expect(await outcome(wireTask({ image, secrets: [...secrets, secretFile('a', 'a')] }))).toContain('NOT_PERMITTED')
    await setRule({ signers: [p256, 'targets'], may: {} })
    expect(await outcome(wireTask({ image, secrets }))).toContain('NOT_PERMITTED')
    await publisher.delegate('audit', ['app'])
    await setRule({ signers: [p256, 'targets', 'audit'], atLeast: 2 })
    expect(await outcome(wireTask({ image, secrets }))).toContain('NOT_PERMITTED')
  })

  it('if a policy rule lists only a cosign key, a refusal names that key instead of "trust sign", and TUF signing causes a warning', async () => {
    const [registry, warnings] = [await startRegistry(cosign.manifests, cosign.blobs), [] as string[]]
    const { publisher, outcome } = await openSignedWork(undefined, { onWarning: (one) => void warnings.push(one) })
    const name = `${registry.host}/shop/app`
    await publisher.setPolicy({ rules: [{ names: [name], signers: [p256] }, { signers: ['targets'] }] })
    const task = wireTask({ image: `${name}:unsigned` })
    const missing = /; missing signers: the key that ends in \S{12}$/
    expect(await outcome(task)).toMatch(missing)
    await publisher.sign({ app: { image: `${name}:unsigned` } })
    expect(warnings).toEqual([expect.stringContaining('does not let app run')])
    expect(await outcome(task)).toMatch(missing)
    expect(await outcome(wireTask({ image: `${name}:text`, command: ['sh'] }))).toMatch(/cannot sign a command$/)
    registry.state.login = 'ci:secret'
    expect(await outcome(task)).toContain(
      `${registry.host} cannot be asked for signatures (server answers with status 401`,
    )
  })

  it('a policy rule can require signatures from both a cosign key and a TUF role, and ignores signatures from unlisted roles', async () => {
    const registry = await startRegistry(cosign.manifests, cosign.blobs)
    const { publisher, outcome } = await openSignedWork()
    const name = `${registry.host}/shop/app`
    await publisher.delegate('other', ['app'])
    await publisher.setPolicy({ rules: [{ names: ['app'], signers: ['targets', p256], atLeast: 1 }] })
    await publisher.sign({ app: { image: `${name}:text` } }, 'other')
    expect(await outcome(wireTask({ image: `${name}:text` }))).toMatch(/NOT_SIGNED|NO_RULE/)
    await publisher.setPolicy({ rules: [{ names: ['app*'], signers: ['targets', p256] }] })
    await publisher.sign({ app: { image: `${name}:text` }, app2: { image: `${name}:unsigned` } })
    expect(await outcome(wireTask({ image: `${name}:text` }))).toBe(`${name}@sha256:${digest}`)
    expect(await outcome(wireTask({ image: `${name}:unsigned` }))).toContain('SIGNERS_MISSING')
  })
})
