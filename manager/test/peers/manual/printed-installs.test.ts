// The commands that install a tarball, in a project beside the clone. The project must keep what it had.

import { exec } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { blocks } from '../../../../test/docs/blocks.ts'
import { describePeer } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const ROOT = resolve(import.meta.dirname, '../../../..')
const read = (...path: readonly string[]): string => readFileSync(resolve(ROOT, ...path), 'utf8')
const versionOf = (directory: string): string =>
  (JSON.parse(read(directory, 'package.json')) as { readonly version: string }).version
const env = {
  ...process.env,
  NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'],
  npm_config_audit: 'false',
  npm_config_ignore_scripts: 'true',
  npm_config_prefer_offline: 'true',
  npm_config_save_exact: 'true',
}

describePeer('the installation', lacksPackage(), () => {
  it.each([
    ['README.md', 'leastwise'],
    ['docs/operations/deploy.md', '@leastwise/secrets'],
    ['manager/docs/tutorial.md', 'leastwise'],
    ['manager/docs/guides/web-frameworks.md', 'leastwise'],
    ['manager/examples/recipes/docker.md', 'leastwise'],
    ['docs/operations/upgrades.md', 'leastwise'],
    ['manager/examples/web-app/README.md', 'leastwise'],
  ])('of %s adds %s from its file, and keeps the project', { timeout: BUILD_LIMIT_MS }, async (page, name) => {
    const commands = read(page).match(/(?:npm init --yes && )?npm install [^`\n]*\.tgz[^`\n]*/g)!
    const tarballName = name.replace('@leastwise/', 'leastwise-')
    const printed = commands.find((command) => command.includes(tarballName))!
    const cwd = join(tempDir(), 'shop')
    const sh = async (command: string) => await promisify(exec)(command, { cwd, env })
    mkdirSync(cwd)
    symlinkSync(ROOT, join(cwd, '../leastwise'))
    // The versions of the other packages are those of this repository.
    const others = (printed.match(/\b(?:express|pg)\b/g) ?? []).map(
      (other) => [other, versionOf(`node_modules/${other}`)] as const,
    )
    const project = { name: 'shop', scripts: { start: 'node .' }, dependencies: Object.fromEntries(others) }
    writeFileSync(join(cwd, 'package.json'), JSON.stringify(project))
    await sh(`cp ../leastwise/leastwise-*.tgz . && ${printed.replace('VERSION', versionOf('.'))}`)
    await sh(`node --input-type=module -e "import '${name}'"`)
    const dependencies = { ...project.dependencies, [name]: expect.stringMatching(/^file:/) as string }
    expect(JSON.parse(read(cwd, 'package.json'))).toMatchObject({ ...project, dependencies })
  })
})

describePeer('the commands', lacksPackage(), () => {
  it.each([
    ['examples/own-transport/README.md', 'own-transport', /\bpass [1-9]/],
    ['manager/examples/programs/README.md', '.', /complete: report of tuesday, signed with a key of 13 bytes/],
  ])('of %s run the example, and keep the project', { timeout: BUILD_LIMIT_MS }, async (page, folder, result) => {
    const cwd = tempDir()
    await installProject(cwd, [])
    const project = JSON.parse(read(cwd, 'package.json')) as object
    cpSync(join(cwd, 'node_modules/leastwise', page, '..'), join(cwd, folder), { recursive: true })
    const { text } = blocks(read(page)).find(({ flags }) => flags[0] === 'no-run')!
    // A new release of the compiler must not change the result of this test.
    const compiler = ` typescript@${versionOf('node_modules/typescript-native')} `
    const script = text
      .match(/(?<=^\$ ).*/gm)!
      .join(' && ')
      .replace(' typescript ', compiler)
    const { stdout } = await promisify(exec)(script, { cwd, env })
    expect(stdout).toContain(text.replaceAll(/^\$ .*/gm, '').trim())
    expect(stdout).toMatch(result)
    expect(JSON.parse(read(cwd, 'package.json'))).toMatchObject(project)
  })
})
