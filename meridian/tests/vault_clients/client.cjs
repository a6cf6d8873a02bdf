// Reads secrets with node-vault, and everything that programs ask before and after. The argument is the folder with the client.
const assert = require('node:assert/strict')
const { createRequire } = require('node:module')

const vault = createRequire(`${process.argv[2]}/`)('node-vault')()
const withoutList = createRequire(`${process.argv[2]}/`)('node-vault')({ noCustomHTTPVerbs: true })

async function main() {
  assert.equal((await vault.health()).sealed, false)
  assert.equal((await vault.status()).initialized, true)
  assert.deepEqual((await vault.tokenLookupSelf()).data.policies, ['program'])
  const found = (await vault.read('secret/data/shop/db')).data
  assert.deepEqual(found.data, { user: 'app', password: 'second' })
  assert.equal(found.metadata.version, 3)
  for (const client of [vault, withoutList]) {
    assert.deepEqual((await client.list('secret/metadata/shop')).data.keys, ['db'])
  }
  for (const [path, status] of [['secret/data/shop/db/password?version=9', 404], ['secret/data/other/db', 403]]) {
    await assert.rejects(vault.read(path), (error) => error.response.statusCode === status)
  }
}

main().catch((error) => {
  console.error(error)
  process.exit(1)
})
