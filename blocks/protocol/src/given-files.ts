// The options that take the content of a file, such as a certificate or a key.

export { readPem, type X509Input } from '@leastwise/identity/certificate/pem-file.ts'
