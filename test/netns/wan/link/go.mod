module hanse.test/link

go 1.21
