// Package certs issues, reads and checks the certificates of a cluster. A certificates
// directory holds PEM files:
//
//	ca.crt                  the trusted authorities; two while one replaces the other
//	ca.key                  the key that signs; only where certificates are issued
//	node.crt, node.key      a node: OU=ringcore-node, its hosts as alternative names
//	client.crt, client.key  a user: CN is the name, OU the role
//	tls.crt, tls.key        either pair under the names of a Kubernetes secret
package certs
