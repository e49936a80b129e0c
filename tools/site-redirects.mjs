// Keeps the former addresses of moved pages working in the site.
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'

/** The former path and the present path of each page, below `docs`. */
const MOVED_PAGES = [
  ['architecture.html', 'contributing/architecture.html'],
  ['reference/benchmarks.html', 'contributing/benchmarks.html'],
  ['operations/restore-drill.html', 'operations/backup.html'],
]
/** These folders have moved into `contributing`. */
const MOVED_FOLDERS = ['decisions', 'formats']

// The script keeps the fragment of the address, which a refresh would drop.
const redirectTo = (target) => `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>This page has moved</title>
<script>location.replace('${target}' + location.hash)</script>
<a href="${target}">This page has moved.</a>
</html>
`

export function writeRedirects(site) {
  const docs = join(site, 'docs')
  const ofFolders = MOVED_FOLDERS.flatMap((folder) =>
    readdirSync(join(docs, 'contributing', folder)).map((name) => [
      join(folder, name),
      join('contributing', folder, name),
    ]),
  )
  for (const [former, present] of [...MOVED_PAGES, ...ofFolders]) {
    mkdirSync(join(docs, dirname(former)), { recursive: true })
    writeFileSync(join(docs, former), redirectTo(relative(dirname(former), present)))
  }
}
