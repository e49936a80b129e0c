// Starts Node, Bun and Deno in a project that has installed the last two from npm.

import { join } from 'node:path'

const BUN = `@oven/bun-linux-${process.arch === 'x64' ? 'x64' : 'aarch64'}`
const DENO = `@deno/linux-${process.arch}-glibc`

/** The packages of npm that have the two runtimes. */
export const RUNTIME_PACKAGES: readonly string[] = [`${BUN}@1.5.0`, `${DENO}@2.9.11`]

export const COMMANDS = {
  Node: [process.execPath],
  Bun: [`node_modules/${BUN}/bin/bun`, '--no-install'],
  Deno: [`node_modules/${DENO}/deno`, 'run', '--allow-all'],
} as const

export type Runtime = keyof typeof COMMANDS

/** Neither runtime may call home, or write outside the project. */
export const environmentIn = (project: string): NodeJS.ProcessEnv => ({
  PATH: '/usr/bin:/bin',
  HOME: project,
  DENO_DIR: join(project, 'deno'),
  DENO_NO_UPDATE_CHECK: '1',
  DO_NOT_TRACK: '1',
})
