// A server for a bundler. A node joins its manager through a tunnel, proves a request, and reads a secret.
import { openManager, openNode } from 'leastwise'
import { useOnePort } from './anywhere.mjs'

useOnePort({ openManager, openNode }, '.').then((result) => console.log(JSON.stringify(result)))
