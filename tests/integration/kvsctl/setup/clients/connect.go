// SPDX-License-Identifier: MIT
//
// connect CA_FILE NAME PORT: shakes hands with a server on loopback, with the defaults of Go.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
)

func main() {
	pem, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	config := tls.Config{RootCAs: roots, ServerName: os.Args[2]}
	if _, err := tls.Dial("tcp", "127.0.0.1:"+os.Args[3], &config); err != nil {
		log.Fatal(err)
	}
}
