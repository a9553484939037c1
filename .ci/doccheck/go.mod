module github.com/quorumwise/quorumwise/ci/doccheck

go 1.27.0

require github.com/yuin/goldmark v1.8.8
