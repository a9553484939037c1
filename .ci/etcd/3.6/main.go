// Command etcd is for the CI step old_etcd, because neither Debian 12 nor conda-forge has etcd 3.6. go.mod pins the
// release.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
