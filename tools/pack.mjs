// Packs what `node tools/whole.mjs` has written as `leastwise-VERSION.tgz`, without what only a clone needs: of scripts in such a file npm warns whoever installs it.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '..')
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
for (const part of ['devDependencies', 'scripts', 'workspaces']) delete manifest[part]

// The README installs `leastwise-*.tgz`, so only one version may be here.
for (const name of readdirSync(root)) if (/^leastwise-\d.*\.tgz$/.test(name)) rmSync(join(root, name))

/** The paths of an entry of `files`, in which one `*` can stand for each name in a folder. */
function expand(entry) {
  const [folder, rest] = entry.split('*')
  return rest === undefined ? [entry] : readdirSync(join(root, folder)).map((name) => join(folder, name, rest))
}

const stage = mkdtempSync(join(tmpdir(), 'leastwise-'))
try {
  for (const part of ['LICENSE', 'README.md', ...manifest.files.flatMap(expand)])
    cpSync(join(root, part), join(stage, part), { recursive: true })
  writeFileSync(join(stage, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`)
  execFileSync('npm', ['pack', stage], { cwd: root, stdio: 'inherit' })
} finally {
  rmSync(stage, { recursive: true })
}
