// Loads the package as Jest does: in a context of its own, with the modules of Node from the main realm.
import { readFileSync } from 'node:fs'
import { createContext, runInContext, SourceTextModule, SyntheticModule } from 'node:vm'

const context = createContext()
const builtIn = new Set(runInContext('Object.getOwnPropertyNames(globalThis)', context))
for (const name of Object.getOwnPropertyNames(globalThis))
  if (!builtIn.has(name) || name === 'Uint8Array') context[name] = globalThis[name]

const modules = new Map()
/** `jose` checks the classes of its arguments, so it has to share our realm, as it does under Jest. */
const isOurs = (url) => url.startsWith('file:') && !/\/node_modules\/(?!jose\/)/.test(url)

async function create(url) {
  if (isOurs(url))
    return new SourceTextModule(readFileSync(new URL(url), 'utf8'), {
      identifier: url,
      context,
      importModuleDynamically,
    })
  const exported = await import(url)
  const made = new SyntheticModule(
    Object.keys(exported),
    () => {
      for (const [name, value] of Object.entries(exported)) made.setExport(name, value)
    },
    { context },
  )
  return made
}

function find(specifier, { identifier }) {
  const url = import.meta.resolve(specifier, identifier)
  if (!modules.has(url)) modules.set(url, create(url))
  return modules.get(url)
}

/** Two graphs that share modules cannot be linked at the same time. */
let linking = Promise.resolve()

async function importModuleDynamically(specifier, from) {
  const found = await find(specifier, from)
  linking = linking.then(() => found.status === 'unlinked' && found.link(find))
  await linking
  await found.evaluate()
  return found
}

const load = async (specifier) => (await importModuleDynamically(specifier, { identifier: import.meta.url })).namespace
const leastwise = await load('leastwise')
const { useCluster, useJournal, useOnePort } = await load('./anywhere.mjs')
const [, , directory] = process.argv
console.log(
  JSON.stringify({
    journal: await useJournal(leastwise, directory),
    cluster: await useCluster(leastwise, directory),
    onePort: await useOnePort(leastwise, directory),
  }),
)
