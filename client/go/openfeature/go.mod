module git.example.com/meridian.git/client/go/openfeature

go 1.25.0

require (
	git.example.com/meridian.git/client/go v0.5.0
	github.com/open-feature/go-sdk v1.17.0
	github.com/open-feature/go-sdk-contrib/providers/ofrep v0.1.7
)

require (
	github.com/go-logr/logr v1.4.3 // indirect
	go.uber.org/mock v0.6.0 // indirect
)

replace git.example.com/meridian.git/client/go => ../
