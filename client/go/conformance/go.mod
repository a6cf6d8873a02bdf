module git.example.com/meridian.git/client/go/conformance

go 1.27.0

require (
	git.example.com/meridian.git/client/go v0.5.0
	git.example.com/meridian.git/client/go/openfeature v0.5.0
	github.com/open-feature/go-sdk v1.21.0
)

require (
	github.com/open-feature/go-sdk-contrib/providers/ofrep v0.1.7 // indirect
	go.uber.org/mock v0.6.0 // indirect
)

replace (
	git.example.com/meridian.git/client/go => ../
	git.example.com/meridian.git/client/go/openfeature => ../openfeature
)
