import { Secret, secretCatalogue } from 'leastwise/secrets'
import { entry, pure } from '../../../../test/mistakes/support/catalogue.ts'
import { now, signal } from '../../../../test/mistakes/support/cluster.ts'
import { SECRET } from '../../../../test/mistakes/support/entry.ts'
import { data, isSecret } from '../../../../test/mistakes/support/logs.ts'
import { raw } from '../../../../test/mistakes/support/watch.ts'
import { parseReference } from '../../../packages/contract/src/secrets/parse-reference.ts'
import { parseService } from '../../../packages/contract/src/secrets/parse-service.ts'
import { parseTemplate } from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import { filesOf, renderTemplate } from '../../../packages/contract/src/secrets/templates/template.ts'
import { readTemplates, withTemplates } from '../../../packages/contract/src/secrets/templates/templated-files.ts'
import {
  changedSecrets,
  secretHasValue,
  validValuesOf,
} from '../../../packages/manager/src/state/secrets/secret-queries.ts'
import { touchedSecrets } from '../../../packages/manager/src/state/secrets/touched-secrets.ts'
import { startProgram } from '../../../packages/runner/src/programs/process/start-program.ts'

const owner = { uid: null, gid: null, mode: 0o400 }
const references = [{ secretId: 's1', target: 'pin', ...owner }]
const reader = {
  read: async (_: string, options: { readonly signal: AbortSignal }) => {
    options.signal.throwIfAborted()
    return await Promise.resolve(new Secret(SECRET))
  },
}
const isRight = (value: Secret): boolean => raw(value).expose(isSecret)

pure(
  'templates',
  async ({ watch }) => {
    const secrets = watch({ filesOf, parseTemplate, readTemplates, renderTemplate, withTemplates })
    const template = await secrets.parseTemplate('{{ pin }}{{ other }}', 'none')
    secrets.renderTemplate(template, new Map(secrets.filesOf(template).map((file) => [file, new Secret(SECRET)])))
    const files = { references: [...references, { ...references[0]!, target: 'other' }], reader }
    const made = secrets.withTemplates(files, secrets.readTemplates(JSON.stringify({ both: template })))
    for (const { secretId } of made.references) (await made.reader.read(secretId, { signal }))[Symbol.dispose]()
    return isRight(await made.reader.read('s1', { signal }))
  },
  { names: { 'renderTemplate 0.as': 'literal' } },
)

pure('the secrets that a command has touched', ({ watch }) => {
  const { initial, decide, evolve } = secretCatalogue
  const events = decide(initial, { type: 'create', id: 's1', name: 'db', value: data, labels: {}, now })
  return watch({ touchedSecrets }).touchedSecrets(initial, events.reduce(evolve, initial))
})

pure('references, and the queries of a manager', ({ watch }) => {
  const secrets = watch({ changedSecrets, parseReference, parseService, secretHasValue, validValuesOf })
  const { initial, decide, evolve } = secretCatalogue
  const events = decide(initial, { type: 'create', id: 's1', name: 'db', value: data, labels: {}, now })
  const state = events.reduce(evolve, initial)
  secrets.parseReference('source=db,mode=0440')
  secrets.parseService('db')
  secrets.validValuesOf(state, 's1')
  secrets.changedSecrets(initial, state)
  return secrets.secretHasValue(state, 's1', data, 1)
})

entry('a program', async ({ watch }) => {
  const program = await watch({ startProgram }).startProgram(['/bin/sleep', '60'], { env: { PIN: SECRET }, graceMs: 0 })
  program.signal('SIGKILL')
  await program.exited
})
